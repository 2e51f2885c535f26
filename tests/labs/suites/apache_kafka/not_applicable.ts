/**
 * Why tests of Apache Kafka fail with kaas, where the adapter cannot see that by itself. These tests still run, and
 * are excused wherever they fail.
 */

import type { Outcome, Result } from "./results.ts";

/** The reason, and then regular expressions for `Class.method`. A class without a method stands for all its tests. */
type Rule = readonly [reason: string, ...tests: string[]];

/** Follows the name of a class in a pattern; see {@link matches}. */
const NOT_NESTED = "(?!\\$)";
/** Passes only if the client learns of its auto-created topic before it finds a coordinator. Kafka has to create one. */
const INTERRUPTED_CLOSE = "PlaintextConsumerTest.testAsyncConsumerCloseLeavesGroupOnInterrupt";
/** The client can hang if it closes with a share session. With Kafka, it has no partition yet, and so no session. */
const CLOSE_WITHOUT_BROKER = "ShareConsumerTest.testConsumerCloseOnBrokerShutdown";
/** A difference exposes these tests to a race in the client, so they can also pass. */
const RACES = [INTERRUPTED_CLOSE, CLOSE_WITHOUT_BROKER];

const internals: Rule[] = [
  [
    "the broker's JMX metrics",
    "MetricsTest",
    "BrokerMetricNamesTest",
    "MetricsDuringTopicCreationDeletionTest",
    "ProduceRequestTest.testCorruptLz4ProduceRequest",
  ],
  [
    "the broker's files",
    "PlaintextAdminIntegrationTest.testDeleteRecordsAfterCorruptRecords",
    "ServerShutdownTest",
  ],
  [
    "the settings in the broker's JVM",
    "ConfigCommandIntegrationTest.testUpdateBrokerConfigNotAffectedByInvalidConfig",
    "DynamicConfigChangeTest.testDynamic(Group|Share)CoordinatorConfigChange",
  ],
  [
    "a KRaft controller",
    "KRaftClusterTest.test(AuthorizerFailureFoundInControllerStartup|SnapshotCount|TimedOutHeartbeats)",
  ],
  ["the broker's memory pool", "SocketServerMemoryPoolTest"],
];

const missingFeatures: Rule[] = [
  [
    "`__transaction_state`",
    "ConsoleConsumerTest.testTransactionLogMessageFormatter",
    "AddPartitionsToTxnRequestServerTest.test(VerifyOnly|OneSuccessOneErrorInBatchedRequest)",
    "PlaintextAdminIntegrationTest.testDescribeTransactions",
  ],
  [
    "changing `__consumer_offsets`",
    "TopicCommandTest.testDeleteInternalTopic",
    "ConsumerIntegrationTest.testSingleCoordinatorOwnershipAfterPartitionReassignment",
    "GroupCoordinatorIntegrationTest",
    "PlaintextAdminIntegrationTest.testDeleteTopicsWithIds",
    "WriteTxnMarkersRequestTest",
  ],
  ["`__share_group_state`", "ShareConsumerTest.testSharePartitionLagOn(Group|Share)CoordinatorMovement"],
];

const differences: Rule[] = [
  [
    "there is no KRaft quorum",
    "MetadataQuorumCommandTest.testDescribeQuorum(Replication|Status)Successful",
    "BootstrapControllersIntegrationTest.testDescribeMetadataQuorum",
    "DescribeQuorumRequestTest",
    "KRaftClusterTest.testDescribeQuorumRequestToBrokers",
    "ReconfigurableQuorumIntegrationTest",
  ],
  [
    "there is no share coordinator",
    "AuthorizerIntegrationTest.test(Read|Write|Delete|Initialize)ShareGroupState\\w+",
    "AuthorizerIntegrationTest.testAuthorizationWithTopicExisting",
  ],
  [
    "each feature has one level",
    "ConsumerIntegrationTest.testAsyncConsumerWithConsumerProtocolDisabled",
    "FeatureCommandTest.test(DescribeWithKRaft|DescribeWithUnstableFeatureVersions|DowngradeMetadataVersionWithKRaft)",
    "FeatureCommandTest.test(DowngradeWithReleaseVersion|UpgradeMetadataVersionWithKraft|UpgradeWithReleaseVersion)",
    "MetadataVersionIntegrationTest.test(BasicMetadataVersionUpgrade|UpgradeSameVersion)",
    "TransactionsExpirationTest.testTransactionAfterProducerIdExpiresWithTV1",
    "CordonedLogDirsIntegrationTest.testFeatureNotEnabled(StaticConfig)?",
    "DeleteStreamsGroupTest.testDeleteAllGroupsAfterVersionDowngrade",
    "KRaftClusterTest.testUpdateMetadataVersion",
    "\\w+RequestTest.test\\w+(WhenFeatureFlagNotEnabled|WhenConfigsDisabled|WhenDisabledByFeatureConfig)",
    "ApiVersionsResponseIntegrationTest",
    "KRaftClusterTest.testDescribeKRaftVersion",
    "PlaintextAdminIntegrationTest.testElectUnclean\\w+",
    "UncleanLeaderElectionTest",
  ],
  [
    "the list of APIs or settings",
    "BrokerApiVersionsCommandTest.testBrokerApiVersionsCommandOutput",
    "ApiVersionsRequestTest.testApiVersionsRequest(IncludesUnreleasedApis|ValidationV0)?",
    "PlaintextAdminIntegrationTest.testDescribeAndAlterConfigs",
    "SaslApiVersionsRequestTest.testApiVersionsRequest(BeforeSaslHandshakeRequest|WithUnsupportedVersion)",
  ],
  [
    "a partition has one copy",
    "EligibleLeaderReplicasIntegrationTest",
    "ProducerFailureHandlingTest.testNotEnoughReplicasAfterBrokerShutdown",
    "ClientRebootstrapTest.testProducerRebootstrap",
    "FetchRequestTest.test(CurrentEpochValidation|EpochValidationWithinFetchSession)(V12)?",
    "KRaftClusterTest.testIncrementalAlterConfigs",
    "ListOffsetsRequestTest.test(CurrentEpochValidation|ListOffsetsErrorCodes)",
    "OffsetsForLeaderEpochRequestTest.testCurrentEpochValidation",
  ],
  ["a preferred election also balances", "PlaintextAdminIntegrationTest.testElectPreferredLeaders"],
  [
    "brokers share their data folders",
    "CordonedLogDirsIntegrationTest.testDecommissionBroker",
    "AlterReplicaLogDirsRequestTest",
    "PlaintextAdminIntegrationTest.test(AlterReplicaLogDirs|LongTopicNames)",
  ],
  [
    "`__consumer_offsets` always exists, with six partitions",
    "GetOffsetShellTest.test(NoFilterOptions|PartitionsArg)",
    "MetadataRequestTest.testAllTopicsRequest",
    INTERRUPTED_CLOSE,
    "OffsetFetchRequestTest.testGroupErrors",
    "StreamsGroupHeartbeatRequestTest.testStreamsGroupHeartbeatIsInaccessibleWhenOffsetTopicNotExist",
    "\\w+ConsumerTest.test\\w*CoordinatorFailover",
  ],
  [
    "the only logger is `root`",
    "ConfigCommandIntegrationTest.testBrokerLoggerConfigUpdate",
    "KRaftClusterTest.testSetLog4jConfigurations",
    "PlaintextAdminIntegrationTest.test(Describe|IncrementalAlter)ConfigsForLog4jLogLevels(CanResetLoggerToCurrentRoot|DoesNotWorkWithInvalidConfigs)?",
  ],
  [
    "the wording of an error",
    "AddPartitionsTest.testMissingPartitionsInCreate(Partitions|Topics)",
    "ConfigCommandIntegrationTest.testAlterStreamsGroup(HeartbeatInterval|NumOfStandbyReplicas|SessionTimeout)",
    "ConfigCommandIntegrationTest.testExitWithNonZeroStatusOnUpdatingUnallowedConfig",
    "KStreamRepartitionIntegrationTest.shouldThrowAnExceptionWhenNumberOfPartitionsOf\\w+#[24]",
    "ReassignPartitionsCommandTest.testDisallowReplicationFactorChange",
    "BootstrapControllersIntegrationTest.testUpdateFeatures",
    "ClientQuotasRequestTest.testAlterClientQuotas(BadIp|InvalidEntityCombination)",
    "ClientQuotasRequestTest.testDescribeClientQuotasInvalidFilterCombination",
  ],
  [
    "new subscriptions and topics are assigned at once",
    CLOSE_WITHOUT_BROKER,
    "AuthorizerIntegrationTest.testConsumerGroupHeartbeatWithRegex(WithDifferentMemberAcls)?",
    "ConsumerGroupHeartbeatRequestTest.testConsumerGroupHeartbeatWithRegularExpression",
    "ShareGroupHeartbeatRequestTest\\$\\w+.test(GroupCoordinatorChange|MemberLeavingAndRejoining)",
    "ShareGroupHeartbeatRequestTest.testPartitionAssignmentWithChangingTopics",
    "ShareGroupHeartbeatRequestTest\\$\\w+.testShareGroupHeartbeat(IsAccessibleWhenShareGroupIsEnabled|WithMultipleMembers)",
  ],
  [
    "a small group does not wait for the default assignment interval",
    `ConsumerGroupHeartbeatRequestTest${NOT_NESTED}.testConsumerGroupHeartbeatRebalance`,
    `ConsumerProtocolMigrationTest${NOT_NESTED}.testDowngradeMigrationPolicy`,
    `ConsumerProtocolMigrationTest${NOT_NESTED}.testOnlineMigrationWith\\w+AssignmentStrategyAnd\\w+Members`,
  ],
  [
    "Metadata answers with the topic that it creates",
    "MetadataRequestTest.testAuto(TopicCreation|CreateTopicWithInvalidReplicationFactor)",
  ],
  [
    "members are in the order of joining",
    "ConsumerGroupDescribeRequestTest.testConsumerGroupDescribeWithNewGroupCoordinator",
  ],
  ["a fetch ends with a whole batch", "FetchRequestTest.testBrokerRespectsPartitionsOrderAndSizeLimits"],
  ["no zstd before Fetch version 10", "FetchRequestTest.testZStdCompressedTopic"],
  ["producer IDs do not begin at 0", "PlaintextAdminIntegrationTest.testListTransactions"],
  [
    "any broker can lead, so no partition stays offline",
    "DescribeConsumerGroupTest.testDescribeConsumerGroupWithoutLeaders",
    "LeaderElectionCommandTest.test(AllTopicPartition|PathToJsonFile|TopicPartition)",
    "ResetConsumerGroupOffsetTest.testResetOffsetsWithPartitionNoneLeader",
    "TopicCommandTest.testDescribe(UnavailablePartitions|UnderMinIsrPartitionsMixed)",
    "DeleteTopicsRequestTest.testTopicDeletionClusterHasOfflinePartitions",
  ],
  [
    "a reassignment copies nothing, and ends at once",
    "ReassignPartitionsCommandTest.testCancellation\\w+",
    "TopicCommandTest.testDescribeUnderReplicatedPartitionsWhenReassignmentIsInProgress",
  ],
  [
    "the settings of TLS are read-only",
    "ConfigCommandIntegrationTest.testDynamicBrokerConfigUpdateUsingKraft",
    "ConfigCommandIntegrationTest.testUpdatePerBrokerConfigWithListenerNameInKRaftThenShouldSuccessful",
  ],
  [
    "a share group's start offset is durable from its first fetch",
    "ShareConsumerTest.testDescribeShareGroupOffsetsForEmptySharePartition",
  ],
];

/** These tests of Kafka 4.3 also ran with brokers of Apache Kafka 4.4.0, and failed at the same check. */
const changedIn44: Rule[] = [
  [
    "Kafka 4.4 has newer versions, settings or fields",
    "ApiVersionsRequestTest.testApiVersionsRequestWithUnsupportedVersion",
    "BootstrapControllersIntegrationTest.testDescribeFeatures",
    "MetadataVersionIntegrationTest.testDefaultIsLatestVersion",
    "StaticBrokerConfigTest.testInternalConfigsDoNotReturnForCreateTopics",
    "StreamsGroupHeartbeatRequestTest.testFencedMemberCanRejoinWithEpochZero",
  ],
  [
    // Kafka 4.3 revokes a standby task before it assigns the active task. The test counts that extra close of the store.
    "Kafka 4.4 promotes a standby task without closing its store",
    "RestoreIntegrationTest.shouldRecycleStateFromStandbyTaskPromotedToActiveTaskAndNotRestore#1",
  ],
];

const rules: Partial<Record<Outcome, readonly Rule[]>> = {
  "internals": internals,
  "missing feature": missingFeatures,
  "difference": differences,
  "skipped": changedIn44,
};

/**
 * Gives a listed test the outcome and the reason that this file has for it. A listed test that passes has failed, so
 * that its entry is removed and cannot excuse a later fault. But a test of Kafka's internals can pass without kaas.
 */
export function withKnownReason(result: Result): Result {
  const { test } = result;
  for (const [outcome, ofOutcome] of Object.entries(rules) as [Outcome, Rule[]][]) {
    const rule = ofOutcome.find(([, ...patterns]) => patterns.some((pattern) => matches(pattern, test)));
    if (rule === undefined) continue;
    if (result.outcome === "failed" || outcome === "internals") return { test, outcome, reason: rule[0] };
    const mayPass = RACES.some((pattern) => matches(pattern, test));
    if (result.outcome.startsWith("passed") && !mayPass) {
      return { test, outcome: "failed", reason: "it passes, but is listed" };
    }
  }
  return result;
}

/** The patterns of all rules. */
export const listedPatterns = Object.values(rules).flat().flatMap(([, ...patterns]) => patterns);

/** A pattern for a class also matches the classes that are nested in it, unless it has {@link NOT_NESTED}. */
export function matches(pattern: string, test: string): boolean {
  const names = pattern.includes(NOT_NESTED) ? [test] : [test, test.replace(/\$\w+/, "")];
  return names.some((name) => new RegExp(`/(${pattern})([.#]|$)`).test(name));
}
