/** Tests of `kaas import-kafka --from` between two brokers in the test's process. */

import type { StaticSettings } from "../../../lib/config/broker_config.ts";
import { WireBroker } from "../brokers/wire_broker.ts";
import { assertSameTopics } from "../clients/cluster_content.ts";
import { plainUsers } from "../clients/loose_client.ts";
import type { Ends } from "./import_process.ts";
import { freePort } from "./ports.ts";

/** Clients of the first listener are super users, and alice logs in at the second. */
export const secured = {
  ...plainUsers("alice"),
  listeners: ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"],
};

interface World {
  /** Keeps its port when it restarts. */
  readonly source: WireBroker;
  readonly target: WireBroker;
  readonly ends: Ends;
  readonly cleanup: AsyncDisposableStack;
  /** Compares all batches, apart from the producer IDs and the CRCs that cover those. */
  assertSame(...topics: string[]): Promise<void>;
}

export function importTest(
  name: string,
  settings: { readonly source?: StaticSettings; readonly target?: StaticSettings; readonly ignore?: boolean },
  test: (world: World) => Promise<void>,
): void {
  Deno.test(name, { ignore: settings.ignore }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const listeners = [`PLAINTEXT://127.0.0.1:${freePort()}`];
    const source = cleanup.use(await WireBroker.start({ listeners, ...settings.source }));
    const target = cleanup.use(await WireBroker.start(settings.target));
    const assertSame = (...topics: string[]) =>
      assertSameTopics(
        { source: source.port, copy: target.port },
        topics,
        (batch) => batch.fill(0, 17, 21).fill(0, 43, 51),
      );
    await test({ source, target, ends: { port: source.port, folder: target.folder }, cleanup, assertSame });
  });
}
