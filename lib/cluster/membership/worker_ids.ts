/**
 * The node ids of workers. A broker's first worker has the broker's id. Worker 2 of broker 7 is node 2002000007, whatever
 * the number of workers. No broker may have an id of that form, so any process can tell a node's broker from its id.
 */

const FIRST_ID = 2_000_000_000;
/** A broker with several workers has an id below this. */
export const WORKER_ID_STEP = 1_000_000;
export const MAX_WORKERS = 64;

/** Returns the node id of a broker's worker. Workers count from 0. */
export function workerId(brokerId: number, worker: number): number {
  return worker === 0 ? brokerId : FIRST_ID + worker * WORKER_ID_STEP + brokerId;
}

/** Returns which of its broker's workers a node is. */
export function workerOf(nodeId: number): number {
  const worker = Math.floor((nodeId - FIRST_ID) / WORKER_ID_STEP);
  return worker > 0 && worker < MAX_WORKERS ? worker : 0;
}

/** Returns the id of the broker that a node belongs to. */
export function brokerIdOf(nodeId: number): number {
  return workerOf(nodeId) === 0 ? nodeId : nodeId % WORKER_ID_STEP;
}

/** Groups nodes by the id of their broker, keeping their order. */
export function byBroker<Node extends { readonly nodeId: number }>(nodes: Iterable<Node>): Map<number, Node[]> {
  return Map.groupBy(nodes, ({ nodeId }) => brokerIdOf(nodeId));
}

/** Returns the ids of the workers that will not return: they were unregistered, or their broker last started with fewer. */
export function retiredWorkers(
  records: readonly { readonly nodeId: number; readonly workers?: number; readonly unregistered?: boolean }[],
): Set<number> {
  const counts = new Map(records.map(({ nodeId, workers = 1 }) => [nodeId, workers]));
  const retired = records.filter(({ nodeId, unregistered }) =>
    unregistered || workerOf(nodeId) >= (counts.get(brokerIdOf(nodeId)) ?? Infinity)
  );
  return new Set(retired.map(({ nodeId }) => nodeId));
}
