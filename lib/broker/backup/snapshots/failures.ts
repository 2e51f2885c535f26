/** The errors of snapshots, incremental backups and topic recovery. */

import { retry } from "../../../base/async/retry.ts";
import type { Clock } from "../../../base/clock.ts";
import { ErrorCode, KafkaError, type Refusal, refuse } from "../../../base/errors.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { DamagedFileError } from "../../../volume/disk/json_file.ts";
import { refusalOfChange } from "../../../volume/state/change_lock.ts";

/** A `catch` handler that turns an expected failure into a response. Rethrows other errors. */
export function refusalOfFailure(error: unknown): Refusal {
  if (error instanceof KafkaError) return refuse(error.code, error.message);
  return error instanceof DamagedFileError
    ? refuse(ErrorCode.KAFKA_STORAGE_ERROR, error.message)
    : refusalOfChange(error);
}

/** Returns the error for work that can succeed once the cluster has settled. */
export function unavailable(why: string): KafkaError {
  return new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, why);
}

/** Returns whether an error is one of {@link unavailable}. */
export function isSettling(error: unknown): boolean {
  return error instanceof KafkaError && error.code === ErrorCode.LEADER_NOT_AVAILABLE;
}

/** Retries `run` while something is {@link unavailable}, for long enough that a dead broker is replaced. */
export function retryDuringFailover<T>(
  { clock, config, session }: { readonly clock: Clock; readonly config: BrokerConfig; readonly session: Session },
  run: () => Promise<T>,
): Promise<T> {
  return retry(clock, run, {
    backoff: { minMs: 50, maxMs: 2000 },
    timeoutMs: 3 * config.get("broker.session.timeout.ms"),
    isRetriable: (error) => isSettling(error) && session.confirm(),
  });
}
