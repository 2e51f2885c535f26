/** Broker settings for deleted topics, snapshots, backups and tiering. Credentials come from AWS's variables. */

import {
  atLeast,
  between,
  boolean,
  int,
  list,
  long,
  matching,
  named,
  optionalLong,
  optionalString,
  orExactly,
} from "./setting.ts";

/** Accepts the URL of an object store. */
export const storeUrl = matching(
  /^(?!.*\/\.\.?(\/|$))(s3:\/\/[\w.-]+(\/[\w.=-]+)*|file:\/\/(\/[^/?#%\\]+)+)\/?$/,
  "s3://BUCKET[/PREFIX] or file:///FOLDER",
);

/** The `backup.url` that turns backups off. A broker without the setting inherits the cluster's. */
export const NO_BACKUPS = "none";

const dynamic = { update: "cluster-wide" } as const;
const internal = { visibility: "internal" } as const;

export const backupSettings = named({
  "backup.url": optionalString(
    {
      ...storeUrl,
      wanted: `${storeUrl.wanted}, or ${NO_BACKUPS}`,
      accepts: (value) => value === NO_BACKUPS || storeUrl.accepts(value),
    },
    "The object store for backups and tiered segments: s3://BUCKET[/PREFIX], or file:///FOLDER on a second " +
      "volume. Must be the same on all brokers. The cluster remembers it; none turns backups off.",
    { importance: "high" },
  ),
  "backup.interval.ms": long(
    1000,
    atLeast(0),
    "Interval at which changes are backed up to the object store, which determines the RPO. With 0, backups are " +
      "made only on request.",
    dynamic,
  ),
  "backup.max.lag.ms": long(
    0,
    atLeast(0),
    "Enforces a maximum RPO: a broker refuses producers with NOT_ENOUGH_REPLICAS while it has records older than " +
      "this that are not in the object store. 0 means no limit. Use several times backup.interval.ms.",
    dynamic,
  ),
  "backup.retention.ms": long(
    604800000,
    atLeast(0),
    "How long a base backup is kept after the next one was made. Time during which the cluster is stopped does " +
      "not count. Older base backups are kept at wider intervals. Point-in-time restore to any second covers 24 " +
      "hours of that time.",
  ),
  "backup.restore.urls": list(
    [],
    null,
    "The backup repositories of other clusters, or their parent URLs, from which `topics restore --from` may read.",
  ),
  "backup.base.interval.ms": long(300_000, atLeast(1), "Minimum interval between base backups.", {
    ...dynamic,
    ...internal,
  }),
  "backup.increment.retention.ms": long(
    86_400_000,
    atLeast(0),
    "Maximum time for which incremental backups are kept.",
    internal,
  ),
  "backup.sweep.interval.ms": optionalLong(
    atLeast(1),
    "Interval between garbage collections in the object store.",
    internal,
  ),
  "backup.request.timeout.ms": int(30_000, atLeast(1), "Timeout of a large request to the object store.", internal),
  "remote.fetch.max.wait.ms": int(
    500,
    atLeast(1),
    "How long a Fetch request waits for the object store before it is answered with the records that are available.",
    dynamic,
  ),
  "remote.log.storage.system.enable": boolean(
    false,
    "Whether topics may set remote.storage.enable. Setting backup.url enables this, and it cannot be enabled " +
      "without backup.url.",
  ),
  "remote.log.manager.task.interval.ms": long(
    30000,
    atLeast(1),
    "Interval at which leaders move segments to or from the object store.",
  ),
  "restore.waived.settings": list(
    [],
    null,
    "Settings of the backed-up cluster that a restored one neither inherits nor requires: their names, or all.",
  ),
});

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
