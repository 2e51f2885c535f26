/**
 * Keeps a broker from joining brokers that are older than the previous release, since calls between brokers negotiate no
 * version. Several releases share a data format, so their leases do not tell them apart, and the brokers are asked.
 */

import { version } from "../base/version.ts";
import { formatOf } from "../cluster/lease/lease.ts";
import type { LeaseWatch } from "../cluster/lease/lease_watch.ts";
import type { BrokerRecord } from "../cluster/membership/broker_record.ts";
import type { InterBrokerConnections } from "../network/client/broker_connections.ts";
import { describeHealthRequest, describeHealthResponse } from "../protocol/messages/operations.ts";
import { FORMAT_VERSION } from "../volume/state/format_version.ts";

const PREVIOUS_RELEASE = "0.7.0";

/** A broker that does not respond is passed over, so that a crashed one cannot block a start. @throws {Error} */
export async function refuseOlderBrokers(
  brokers: LeaseWatch<BrokerRecord>,
  connections: InterBrokerConnections,
): Promise<void> {
  await brokers.observe();
  const suspects = brokers.observations().filter(({ alive, record }) => alive && formatOf(record) < FORMAT_VERSION);
  await Promise.all(suspects.map(async ({ record: { nodeId, process } }) => {
    const health = await connections.call(nodeId, describeHealthRequest, describeHealthResponse, 0, {});
    if (!health?.version || health.version.localeCompare(PREVIOUS_RELEASE, "en", { numeric: true }) >= 0) return;
    throw new Error(
      `broker ${nodeId} on ${process.host} runs kaas ${health.version}, but ${version} can join only brokers of ` +
        `${PREVIOUS_RELEASE} or later; stop all brokers and controllers of that version first`,
    );
  }));
}
