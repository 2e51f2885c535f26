/**
 * UnregisterBroker (0): forgets a broker that is gone permanently, with its workers, drain request and ballast. Other
 * brokers take its place in replica lists. A running broker is refused, since only its session decides whether it
 * leads.
 */

import { until } from "../../../base/clock.ts";
import { ErrorCode, type Refusal, refuse } from "../../../base/errors.ts";
import { cancelDrain } from "../../../cluster/controller/drain_requests.ts";
import { LeaseHeldError } from "../../../cluster/lease/lease.ts";
import { unregisterNode } from "../../../cluster/membership/membership.ts";
import { brokerIdOf } from "../../../cluster/membership/worker_ids.ts";
import { unregisterBrokerRequest, unregisterBrokerResponse } from "../../../protocol/messages/unregister_broker.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { DiskError, ignoreDiskError } from "../../../volume/disk/disk.ts";
import { Ballast } from "../../../volume/isolation/ballast.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Dependencies = Pick<Broker, "clock" | "cluster" | "dataFolders" | "disk" | "random">;

/** How long the response waits until this broker's own view shows the change. */
const VISIBLE = { intervalMs: 50, timeoutMs: 5000 };

export function unregisterBrokerHandler(
  broker: Dependencies,
): CheckingHandler<ValueOf<typeof unregisterBrokerRequest>, InputOf<typeof unregisterBrokerResponse>> {
  return {
    request: unregisterBrokerRequest,
    response: unregisterBrokerResponse,
    async handle({ brokerId }, _, access) {
      const refusal = await unregister(broker, brokerId).catch((error) => {
        if (error instanceof LeaseHeldError) return stillRunning(brokerId);
        if (error instanceof DiskError) return refuse(ErrorCode.KAFKA_STORAGE_ERROR, error.message);
        throw error;
      });
      if (refusal === null) access.changed("broker unregistered", { nodeId: brokerId });
      return {
        throttleTimeMs: 0,
        errorCode: refusal?.errorCode ?? ErrorCode.NONE,
        errorMessage: refusal?.message ?? null,
      };
    },
  };
}

/**
 * Cleans up first and marks the broker as unregistered last, so that an interrupted request can be repeated.
 * @throws {LeaseHeldError | DiskError}
 */
async function unregister(
  { clock, cluster, dataFolders, disk, random }: Dependencies,
  brokerId: number,
): Promise<Refusal | null> {
  const workers = () => cluster.registered().filter(({ record }) => brokerIdOf(record.nodeId) === brokerId);
  const found = workers();
  if (found.length === 0) return refuse(ErrorCode.BROKER_ID_NOT_REGISTERED, `there is no broker ${brokerId}`);
  if (found.some(({ record }) => cluster.isAlive(record.nodeId))) return stillRunning(brokerId);
  const [dataFolder] = dataFolders;
  await cancelDrain(disk, dataFolder, brokerId);
  for (const { record } of found) {
    for (const folder of dataFolders) {
      await disk.remove(Ballast.of(disk, folder, record.nodeId).path).catch(ignoreDiskError);
    }
    await unregisterNode({ disk, clock, dataFolder }, record, random.uuid());
  }
  await until(clock, () => workers().length === 0, VISIBLE);
  return null;
}

function stillRunning(brokerId: number): Refusal {
  return refuse(ErrorCode.INVALID_REQUEST, `broker ${brokerId} is running; stop it first`);
}
