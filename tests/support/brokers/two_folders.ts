/** A broker in this process with two data folders. */

import { describeLogDirsRequest, describeLogDirsResponse } from "../../../lib/protocol/messages/describe_log_dirs.ts";
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../../lib/protocol/messages/incremental_alter_configs.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { WireBroker } from "./wire_broker.ts";

interface World {
  readonly wire: WireBroker;
  readonly home: string;
  readonly other: string;
  /** What DescribeLogDirs says of each folder. */
  described(): Promise<{ folder: string; errorCode: number; isCordoned: boolean; partitions: number[] }[]>;
}

export async function withTwoFolders(
  test: (world: World) => Promise<void>,
  prepare: (other: string) => Promise<() => Promise<void>> = () => Promise.resolve(() => Promise.resolve()),
  options: Parameters<typeof WireBroker.start>[1] = {},
): Promise<void> {
  using root = temporaryFolder();
  const home = `${root.path}/home`;
  const other = `${root.path}/other`;
  await Deno.mkdir(home);
  const restore = await prepare(other);
  const wire = await WireBroker.start({ "log.dirs": [home, other] }, options);
  const described = async () => {
    const { results } = await wire.client.call(describeLogDirsRequest, describeLogDirsResponse, 5, { topics: null });
    return results.map(({ logDir, errorCode, isCordoned, topics }) => ({
      folder: logDir,
      errorCode,
      isCordoned,
      partitions: topics.flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex)),
    }));
  };
  try {
    await test({ wire, home, other, described });
  } finally {
    await wire.stop();
    await restore();
  }
}

export async function alterCordoned(wire: WireBroker, folders: readonly string[]): Promise<number> {
  const configs = [{ name: "cordoned.log.dirs", configOperation: 0, value: folders.join(",") }];
  const { responses } = await wire.client.call(incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, 1, {
    resources: [{ resourceType: 4, resourceName: "", configs }],
    validateOnly: false,
  });
  return responses[0].errorCode;
}
