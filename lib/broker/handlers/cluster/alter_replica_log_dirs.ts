/**
 * AlterReplicaLogDirs (KIP-113): assigns partitions to data folders. Partitions that this broker leads are moved in the
 * background. For others the choice is remembered until it leads them, as Kafka does for replicas that do not exist
 * yet.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { isSameFolder } from "../../../config/data_folder_settings.ts";
import {
  alterReplicaLogDirsRequest,
  alterReplicaLogDirsResponse,
} from "../../../protocol/messages/alter_replica_log_dirs.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof alterReplicaLogDirsRequest>;
type Response = InputOf<typeof alterReplicaLogDirsResponse>;

export function alterReplicaLogDirsHandler(
  { topics, folderMoves, dataFolders }: Pick<Broker, "topics" | "folderMoves" | "dataFolders">,
): CheckingHandler<Request, Response> {
  return {
    request: alterReplicaLogDirsRequest,
    response: alterReplicaLogDirsResponse,
    denied: ({ dirs }, errorCode) => ({
      throttleTimeMs: 0,
      results: dirs.flatMap(({ topics }) => topics).map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
    }),
    async handle({ dirs }) {
      const results = new Map<string, Map<number, ErrorCode>>();
      for (const { path, topics: wanted } of dirs) {
        const isDataFolder = dataFolders.some((folder) => isSameFolder(folder, path));
        for (const { name, partitions } of wanted) {
          for (const partitionIndex of partitions) {
            // An out-of-range partition is an error. An unknown topic is not: it may be created later.
            const isBeyond = partitionIndex < 0 || partitionIndex >= (topics.get(name)?.partitionCount ?? Infinity);
            const errorCode = isBeyond && isDataFolder
              ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
              : await folderMoves.request(name, partitionIndex, path);
            results.set(name, (results.get(name) ?? new Map()).set(partitionIndex, errorCode));
          }
        }
      }
      return {
        throttleTimeMs: 0,
        results: Array.from(
          results,
          ([topicName, partitions]) => ({
            topicName,
            partitions: Array.from(partitions, ([partitionIndex, errorCode]) => ({ partitionIndex, errorCode })),
          }),
        ),
      };
    },
  };
}
