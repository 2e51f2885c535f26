/** A client whose connection breaks after the broker has carried out a request, and before the answer arrives. */

import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { connectTcp } from "../../../lib/network/client/transport.ts";

/** Metadata, FindCoordinator and ApiVersions, which precede a change. */
const ROUTING = [3, 10, 18];

export function losingClient(port: number) {
  let isArmed = false;
  let lostKey: number | null = null;
  const client = new ClusterClient({
    bootstrap: [{ host: "127.0.0.1", port }],
    timeoutMs: 60_000,
    async connect(address) {
      const socket = await connectTcp(address);
      let isDoomed = false;
      return {
        socket: {
          write(bytes) {
            if (isArmed && !ROUTING.includes(bytes[4] << 8 | bytes[5])) {
              isArmed = false;
              isDoomed = true;
              lostKey = bytes[4] << 8 | bytes[5];
            }
            return socket.write(bytes);
          },
          read: (bytes) => socket.read(bytes).then((count) => isDoomed ? null : count),
          close: () => socket.close(),
        },
      };
    },
  });
  return {
    client,
    lostKey: () => lostKey,
    loseNextChange: () => isArmed = true,
    [Symbol.dispose]: () => client.close(),
  };
}
