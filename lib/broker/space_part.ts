/** The part of a broker that watches the free space of its data folders. */

import type { Part } from "../base/lifecycle.ts";
import type { FolderSpace } from "../volume/isolation/folder_space.ts";
import type { LeadingPart } from "./leading_part.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import type { SessionPart } from "./session_part.ts";

export function spacePart(
  { guard, folders }: ClusterNodeOptions,
  { membership: { nodeId } }: SessionPart,
  { partitions, resources }: LeadingPart,
): Part {
  const spaces = guard?.spaces ?? [];
  const start = (space: FolderSpace) =>
    space.start({
      nodeId,
      isMounted: async () => await folders?.isUsable(space.folder) ?? true,
      unwrittenBytes: () => resources.unwrittenBytes(space.folder),
      flush: () =>
        Promise.all([...partitions.all()].filter((one) => one.space === space).map(({ openLog }) => openLog?.flush())),
    });
  return {
    start: async () => void await Promise.all(spaces.map(start)),
    stop: async () => void await Promise.all(spaces.map((space) => space.stop())),
  };
}
