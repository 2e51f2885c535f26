/** The list of benchmarks, as a command with a subcommand for each file of `benchmarks/`. */

import { Command } from "@commander-js/extra-typings";
import { backupBenchmark } from "./benchmarks/backup.ts";
import { clientFailuresBenchmark } from "./benchmarks/client_failures.ts";
import { commandsBenchmark } from "./benchmarks/commands.ts";
import { compactionBenchmark } from "./benchmarks/compaction.ts";
import { compareBenchmark } from "./benchmarks/compare.ts";
import { fullPartitionsBenchmark } from "./benchmarks/full_partitions.ts";
import { groupsBenchmark } from "./benchmarks/groups.ts";
import { idleGroupsBenchmark } from "./benchmarks/idle_groups.ts";
import { importBenchmark } from "./benchmarks/import.ts";
import { lostLeadersBenchmark } from "./benchmarks/lost_leaders.ts";
import { movesBenchmark } from "./benchmarks/moves.ts";
import { nfsBenchmark } from "./benchmarks/nfs.ts";
import { partitionsBenchmark } from "./benchmarks/partitions.ts";
import { resultsBenchmark } from "./benchmarks/results.ts";
import { rollingRestartBenchmark } from "./benchmarks/rolling_restart.ts";
import { schemasBenchmark } from "./benchmarks/schemas.ts";
import { snapshotsBenchmark } from "./benchmarks/snapshots.ts";
import { standbyBenchmark } from "./benchmarks/standby.ts";
import { testBrokersBenchmark } from "./benchmarks/test_brokers.ts";
import { volumeTroubleBenchmark } from "./benchmarks/volume_trouble.ts";

const benchmarks = [
  resultsBenchmark,
  compareBenchmark,
  nfsBenchmark,
  movesBenchmark,
  partitionsBenchmark,
  fullPartitionsBenchmark,
  lostLeadersBenchmark,
  rollingRestartBenchmark,
  clientFailuresBenchmark,
  volumeTroubleBenchmark,
  groupsBenchmark,
  idleGroupsBenchmark,
  compactionBenchmark,
  snapshotsBenchmark,
  backupBenchmark,
  standbyBenchmark,
  importBenchmark,
  schemasBenchmark,
  commandsBenchmark,
  testBrokersBenchmark,
];

/** Without a name, or with an unknown one, it lists the benchmarks and fails. */
export const program = new Command("deno task bench")
  .usage("NAME [options]")
  .description("Measures kaas. NAME --help lists the options of a benchmark; see also bench/README.md.")
  .configureHelp({ subcommandTerm: (benchmark) => benchmark.name() })
  .helpCommand(false)
  .showHelpAfterError();

for (const benchmark of benchmarks) program.addCommand(benchmark.showHelpAfterError());
