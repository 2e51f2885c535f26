/**
 * The measured seconds of test files, as the runner prints them in `test:full` on two cores. For a simulation, which
 * mostly waits for a core there, they are seconds of CPU time. The runner starts the longest files first.
 */

/** What `test:ci` runs, and so `.ci/run` after the quick suite. Three files run at a time, beside the simulations. */
export const CI_FILES: Readonly<Record<string, number>> = {
  // Crashes and failovers in simulation.
  "tests/slow/backup/simulation/backup_crash_test.ts": 20,
  "tests/slow/backup/snapshots/crash_points_test.ts": 45,
  "tests/slow/cli/import_crash_test.ts": 41,
  "tests/slow/cluster/simulation/admin_crash_test.ts": 10,
  "tests/slow/cluster/simulation/change_fencing_test.ts": 4,
  "tests/slow/cluster/simulation/cluster_crash_test.ts": 8,
  "tests/slow/cluster/simulation/cluster_swarm_test.ts": 61,
  "tests/slow/cluster/simulation/failover_test.ts": 10,
  "tests/slow/cluster/simulation/fence/fence_test.ts": 3,
  "tests/slow/cluster/simulation/fence/lease_fence_test.ts": 3,
  "tests/slow/cluster/simulation/fence/partition_test.ts": 30,
  "tests/slow/cluster/simulation/format_upgrade_test.ts": 4,
  "tests/slow/cluster/simulation/volume_trouble_test.ts": 26,
  "tests/slow/coordinator/simulation/transactions_crash_test.ts": 22,
  "tests/slow/storage/simulation/compaction_crash_test.ts": 15,
  "tests/slow/storage/simulation/folder_move_crash_test.ts": 16,
  "tests/slow/storage/simulation/journal_crash_test.ts": 12,
  "tests/slow/storage/simulation/storage_topics_test.ts": 5,
  "tests/slow/storage/simulation/wal_damage_test.ts": 15,

  // Crashes, failovers and faults of the volume, with real processes.
  "tests/clients/coordinator/group_chaos_test.ts": 44,
  "tests/clients/coordinator/transactions_test.ts": 298,
  "tests/clients/storage/restart_test.ts": 34,
  "tests/labs/nfs/essentials_test.ts": 188,
  "tests/slow/backup/snapshots/failover_test.ts": 8,
  "tests/slow/cluster/cluster_test.ts": 110,
  "tests/slow/cluster/fencing_test.ts": 65,
  "tests/slow/cluster/hanging_volume_test.ts": 40,
  "tests/slow/cluster/leaving_test.ts": 34,
  "tests/slow/cluster/revoked_broker_test.ts": 15,
  "tests/slow/cluster/silent_broker_test.ts": 30,
  "tests/slow/cluster/trouble/damage_test.ts": 45,
  "tests/slow/cluster/trouble/full_test.ts": 130,
  "tests/slow/cluster/wal_test.ts": 192,
  "tests/slow/volume/every_file_test.ts": 130,
  "tests/slow/volume/flawed_volume_test.ts": 30,

  // Kafka's recorded answers, the executable, the current Java client, and librdkafka.
  "tests/clients/libraries/confluent_test.ts": 23,
  "tests/clients/libraries/kafka_clients_4_4_test.ts": 26,
  "tests/clients/packaging/binary_test.ts": 75,
  "tests/clients/protocol/oracle_test.ts": 238,

  // Each other feature, from end to end.
  "tests/clients/backup/drill_test.ts": 109,
  "tests/clients/console/schemas_test.ts": 36,
  "tests/clients/coordinator/share_groups_test.ts": 32,
  "tests/clients/metrics/prometheus_test.ts": 35,
  "tests/clients/packaging/compose_test.ts": 16,
  "tests/clients/packaging/files_test.ts": 1,
  "tests/clients/packaging/package_test.ts": 200,
  "tests/clients/registry/serializers_test.ts": 45,
  "tests/clients/security/first_steps_test.ts": 46,
  "tests/clients/storage/record_times_test.ts": 14,
  "tests/clients/tools/import_kafka_test.ts": 21,
  "tests/kubernetes/secure_chart_test.ts": 31,
  "tests/slow/backup/backup_test.ts": 70,
  "tests/slow/backup/snapshots/topic_recovery_test.ts": 23,
  "tests/slow/backup/standby_test.ts": 69,
  "tests/slow/cli/check_volume_test.ts": 29,
  "tests/slow/cluster/folder_moves_test.ts": 30,
  "tests/slow/cluster/quotas_test.ts": 6,
  "tests/slow/limits/broker_fuzz_test.ts": 24,
  "tests/slow/upgrade/fixture_test.ts": 61,
};

/** The other long files, and the folders of the quick suite whose files share a long process. */
export const LONG_JOBS: Readonly<Record<string, number>> = {
  "tests/clients/backup/s3_test.ts": 187,
  "tests/clients/libraries/kafka_streams_test.ts": 147,
  "tests/clients/tools/import_running_kafka_test.ts": 203,
  "tests/kubernetes/election_test.ts": 135,
  "tests/kubernetes/lifecycle_test.ts": 124,
  "tests/kubernetes/operator_test.ts": 270,
  "tests/quick/broker": 98,
  "tests/quick/cli": 50,
  "tests/quick/coordinator": 36,
  "tests/quick/kubernetes": 68,
  "tests/quick/repository": 35,
  "tests/quick/storage": 95,
  "tests/quick/wire": 170,
  "tests/slow/backup/backup_model_test.ts": 161,
  "tests/slow/backup/lost_objects_test.ts": 213,
  "tests/slow/cli/import_cluster_test.ts": 177,
  "tests/slow/cli/import_comparison_test.ts": 169,
  "tests/slow/limits/greedy_clients_test.ts": 186,
  "tests/slow/limits/heavy_use_test.ts": 169,
  "tests/slow/upgrade/earlier_versions_test.ts": 192,
};
