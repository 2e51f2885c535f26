/** A broker's access to object stores, for backups and tiered storage. */

import { connectStores } from "../../backup/store_thread.ts";
import type { Stores } from "../../backup/store_work.ts";
import { type Component, inOrder } from "../../base/lifecycle.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { bufferSizes } from "../../config/memory_plan.ts";
import { withDeadline } from "../../storage/remote/object_store.ts";
import { RemoteReader } from "../../storage/remote/remote_reader.ts";
import type { Platform } from "../../volume/platform.ts";

export interface ObjectStores extends Component {
  readonly stores: Stores;
  readonly reader: RemoteReader;
}

/** Starts nothing before the first use. @param variables the process's environment */
export function connectObjectStores(
  { disk, clock, random }: Platform,
  config: BrokerConfig,
  module: string | null,
  variables: Readonly<Record<string, string>> = {},
): ObjectStores {
  const environment = Object.fromEntries(Object.entries(variables).filter(([name]) => /^(AWS_|HOME$)/.test(name)));
  const timeoutMs = config.get("backup.request.timeout.ms");
  const sizes = bufferSizes(config);
  const access = { environment, timeoutMs, sizes: sizes.stores };
  const { stores, close } = connectStores(module, { disk, clock, random }, access);
  // The thread itself may be blocked by a volume that hangs. Its own attempts take up to twice the timeout.
  const deadline = { clock, timeoutMs: 3 * timeoutMs };
  const reader = new RemoteReader(
    clock,
    (url, extent) => withDeadline(deadline, url, () => stores.extent(url, extent)),
    sizes.remoteCacheBytes,
  );
  return { stores, reader, ...inOrder({ stop: close }, { stop: () => reader.clear() }) };
}
