/** A loopback relay for Kafka's protocol that loses the answer to one request, after the broker has carried that out. */

import { connect, createServer } from "node:net";

export async function losingRelay(targetPort: number) {
  let armed = null;
  const sockets = new Set();
  const server = createServer((front) => {
    const back = connect(targetPort, "127.0.0.1");
    let doomed = null;
    for (const [socket, other] of [[front, back], [back, front]]) {
      sockets.add(socket.on("error", () => {}).on("close", () => other.destroy()));
    }
    front.on("data", (bytes) => {
      if (armed?.isMeant(bytes.length > 6 && bytes.readInt16BE(4), bytes.toString("latin1"))) {
        doomed = armed;
        armed = null;
      }
      back.write(bytes);
    });
    back.on("data", async (bytes) => {
      if (doomed === null) return front.write(bytes);
      back.pause();
      await Promise.try(doomed.meanwhile).then(doomed.resolve, doomed.reject);
      front.destroy();
    });
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    port: server.address().port,
    /** Resolves when the answer to the next such request has been lost. The client learns of that after `meanwhile`. */
    lose: (isMeant: (apiKey: number, text: string) => boolean, meanwhile = () => {}) =>
      new Promise((resolve, reject) => armed = { isMeant, meanwhile, resolve, reject }),
    [Symbol.dispose]() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
