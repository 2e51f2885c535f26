/** Broker settings for deleted topics and scheduled snapshots. */

import { atLeast, between, int, list, long, named, orExactly } from "./setting.ts";

const dynamic = { update: "cluster-wide" } as const;

export const snapshotSettings = named({
  "delete.topic.retention.ms": long(
    86_400_000,
    atLeast(0),
    "How long a deleted topic can be undeleted, unless its data folder fills up. 0 frees its space at once.",
    dynamic,
  ),
  "snapshot.interval.ms": long(
    0,
    orExactly(0, atLeast(1000)),
    "Time between scheduled snapshots; 0 for none.",
    dynamic,
  ),
  "snapshot.retention.count": int(24, between(1, 1000), "How many scheduled snapshots are kept.", dynamic),
  "snapshot.topics": list(
    [],
    null,
    "The topics of scheduled snapshots: names, or prefixes that end in `*`. Empty for the whole cluster.",
    dynamic,
  ),
});
