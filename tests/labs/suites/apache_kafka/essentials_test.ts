/** About two minutes of Apache Kafka's integration tests: a few of each suite, and of each harness that they use. */

import { installed, runApacheKafkaTests } from "./run.ts";

const ESSENTIALS = [
  "clients/PlaintextConsumerTest.test(Classic|Async)ConsumerSimpleConsumption",
  "clients/PlaintextConsumerCommitTest",
  "clients/AdminFenceProducersTest",
  "clients/ShareConsumerTest.testExplicitAcknowledgementCommitAsync",
  "core/AuthorizerIntegrationTest.testCommitWithTopicAndGroupRead",
  "core/ConsumerGroupHeartbeatRequestTest",
  "core/CreateTopicsRequestTest",
  "core/JoinGroupRequestTest",
  "core/MetadataRequestTest.testReplicaDownResponse",
  "core/SaslScramSslEndToEndAuthorizationTest.testProduceConsumeWithWildcardAcls",
  "core/TransactionsTest.test(ReadCommittedConsumerShouldNotSeeUndecidedData|FencingOnCommit)",
  "tools/ListConsumerGroupTest",
  "tools/TopicCommandTest.testCreateWithInternalConfig",
  "streams/RegexSourceIntegrationTest",
  "connect/ExampleConnectIntegrationTest.testSinkConnector",
  "mirrormaker/DedicatedMirrorIntegrationTest.testSingleNodeCluster",
];

Deno.test({
  name: "The essential integration tests of Apache Kafka pass",
  ignore: installed === null,
  fn: (t) => runApacheKafkaTests(t, new RegExp(`^(${ESSENTIALS.join("|")})(\\.|$)`)),
});
