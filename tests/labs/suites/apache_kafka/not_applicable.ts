/**
 * Why tests of Apache Kafka fail with kaas, where the adapter cannot see that by itself. These tests still run, so a
 * test that begins to pass is counted.
 */

import type { Outcome, Result } from "./results.ts";

/** The reason, and then regular expressions for `Class.method`. A class without a method stands for all its tests. */
type Rule = readonly [reason: string, ...tests: string[]];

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
  ["the settings in the broker's JVM", "DynamicConfigChangeTest.testDynamic(Group|Share)CoordinatorConfigChange"],
  [
    "a KRaft controller",
    "KRaftClusterTest.test(AuthorizerFailureFoundInControllerStartup|SnapshotCount|TimedOutHeartbeats)",
  ],
];

const missingFeatures: Rule[] = [
  [
    "`__transaction_state`",
    "AddPartitionsToTxnRequestServerTest.test(VerifyOnly|OneSuccessOneErrorInBatchedRequest)",
    "PlaintextAdminIntegrationTest.testDescribeTransactions",
  ],
  [
    "changing `__consumer_offsets`",
    "ConsumerIntegrationTest.testSingleCoordinatorOwnershipAfterPartitionReassignment",
    "GroupCoordinatorIntegrationTest",
    "PlaintextAdminIntegrationTest.testDeleteTopicsWithIds",
    "WriteTxnMarkersRequestTest",
  ],
  ["connection limits for each listener", "DynamicConnectionQuotaTest"],
];

const differences: Rule[] = [
  [
    "there is no KRaft quorum",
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
    "ApiVersionsResponseIntegrationTest",
    "KRaftClusterTest.testDescribeKRaftVersion",
    "PlaintextAdminIntegrationTest.testElectUnclean\\w+",
    "UncleanLeaderElectionTest",
  ],
  [
    "the list of APIs or settings",
    "ApiVersionsRequestTest.testApiVersionsRequest(IncludesUnreleasedApis)?",
    "PlaintextAdminIntegrationTest.testDescribeAndAlterConfigs",
    "SaslApiVersionsRequestTest.testApiVersionsRequest(BeforeSaslHandshakeRequest|WithUnsupportedVersion)",
  ],
  [
    "a partition has one copy",
    "ClientRebootstrapTest.testProducerRebootstrap",
    "DeleteTopicsRequestTest.testTopicDeletionClusterHasOfflinePartitions",
    "FetchRequestTest.test(CurrentEpochValidation|EpochValidationWithinFetchSession)(V12)?",
    "KRaftClusterTest.testIncrementalAlterConfigs",
    "ListOffsetsRequestTest.testListOffsetsErrorCodes",
    "OffsetsForLeaderEpochRequestTest.testCurrentEpochValidation",
  ],
  ["a preferred election also balances", "PlaintextAdminIntegrationTest.testElectPreferredLeaders"],
  [
    "brokers share their data folders",
    "AlterReplicaLogDirsRequestTest",
    "PlaintextAdminIntegrationTest.test(AlterReplicaLogDirs|LongTopicNames)",
  ],
  [
    "`__consumer_offsets` always exists, with six partitions",
    "MetadataRequestTest.testAllTopicsRequest",
    "OffsetFetchRequestTest.testGroupErrors",
    "StreamsGroupHeartbeatRequestTest.testStreamsGroupHeartbeatIsInaccessibleWhenOffsetTopicNotExist",
    "\\w+ConsumerTest.test\\w*CoordinatorFailover",
  ],
  [
    "the only logger is `root`",
    "KRaftClusterTest.testSetLog4jConfigurations",
    "PlaintextAdminIntegrationTest.test(Describe|IncrementalAlter)ConfigsForLog4jLogLevels(CanResetLoggerToCurrentRoot)?",
  ],
  [
    "the wording of an error",
    "BootstrapControllersIntegrationTest.testUpdateFeatures",
    "ClientQuotasRequestTest.testAlterClientQuotas(BadIp|InvalidEntityCombination)",
    "ClientQuotasRequestTest.testDescribeClientQuotasInvalidFilterCombination",
  ],
  [
    "new subscriptions and topics are assigned at once",
    "AuthorizerIntegrationTest.testConsumerGroupHeartbeatWithRegex(WithDifferentMemberAcls)?",
    "ConsumerGroupHeartbeatRequestTest.testConsumerGroupHeartbeatWithRegularExpression",
    "ShareGroupHeartbeatRequestTest.test(GroupCoordinatorChange|MemberLeavingAndRejoining)",
    "ShareGroupHeartbeatRequestTest.testPartitionAssignmentWithChangingTopics",
    "ShareGroupHeartbeatRequestTest.testShareGroupHeartbeat(IsAccessibleWhenShareGroupIsEnabled|WithMultipleMembers)",
  ],
  [
    "members are in the order of joining",
    "ConsumerGroupDescribeRequestTest.testConsumerGroupDescribeWithNewGroupCoordinator",
  ],
  ["a fetch ends with a whole batch", "FetchRequestTest.testBrokerRespectsPartitionsOrderAndSizeLimits"],
  ["no zstd before Fetch version 10", "FetchRequestTest.testZStdCompressedTopic"],
  ["producer IDs do not begin at 0", "PlaintextAdminIntegrationTest.testListTransactions"],
];

/** Each of these was also run with a broker of Apache Kafka 4.4.0, and failed at the same check. */
const changedIn44: Rule[] = [];

const rules: Partial<Record<Outcome, readonly Rule[]>> = {
  "internals": internals,
  "missing feature": missingFeatures,
  "difference": differences,
  "skipped": changedIn44,
};

/** Gives a failed test the outcome and the reason that this file has for it, if any. */
export function withKnownReason(result: Result): Result {
  if (result.outcome !== "failed") return result;
  for (const [outcome, ofOutcome] of Object.entries(rules)) {
    for (const [reason, ...tests] of ofOutcome) {
      if (tests.some((pattern) => matches(pattern, result.test))) {
        return { ...result, outcome: outcome as Outcome, reason };
      }
    }
  }
  return result;
}

function matches(pattern: string, test: string): boolean {
  return new RegExp(`/(${pattern})([.#]|$)`).test(test.replace(/\$\w+/, ""));
}
