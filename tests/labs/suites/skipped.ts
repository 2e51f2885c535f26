/** The tests of other projects that are not run, and why. Every other test that needs a broker must pass. */

/** By the number of the test. */
export const skippedOfLibrdkafka: Readonly<Record<string, string>> = {
  "0028": "librdkafka marks it as a known issue of its own",
  "0047": "librdkafka marks it as a known issue of its own",
  "0055": "it asserts latencies",
  "0092": "it skips itself for Kafka 4, which has no old message formats",
  "0097": "it needs the certificates of librdkafka's own cluster tool; tests/clients/security has TLS with librdkafka",
  "0101": "it expects to fetch from followers, and kaas has one copy of a partition",
  "0126": "it needs the OIDC server of librdkafka's own cluster tool; tests/clients/security has OAuth with librdkafka",
  "0190": "it is for manual use, with a Java plug-in that writes client metrics to a topic",
};

/** These run only with the classic group protocol. */
export const classicOfLibrdkafka: Readonly<Record<string, string>> = {
  "0084": "it skips itself with the consumer protocol",
  "0132": "it is about the client's own assignors",
};

const createdAgain =
  "its check creates the deleted topic again, and kaas shows that at once, but Kafka only the next time";
const brokenHelper = "its helper getOffsets calls a nil function, whatever the broker does";

/** By the name of the test or subtest. */
export const skippedOfKafkaGo: Readonly<Record<string, string>> = {
  "TestClientAddOffsetsToTxn": "it skips itself from Kafka 3 on",
  "TestClientAddPartitionsToTxn": "it skips itself from Kafka 3 on",
  "TestClientInitProducerId": "it skips itself from Kafka 3 on",
  "TestClientTxnOffsetCommit": "it skips itself from Kafka 3 on",
  "TestConn/test_delete_topics": createdAgain,
  "TestConn/test_delete_topics_with_an_invalid_topic": createdAgain,
  "TestCommitLoopImmediateFlushOnGenerationEnd": "it uses no broker, and races with its own goroutine",
  "TestConn/nettest": "kafka-go's own CI leaves it out, because its deadlines make it fail with Kafka too",
  "TestConsumerGroupWithMissingTopic": "it always skips itself",
  "TestReadTruncatedMessages": "it always skips itself",
  "TestReaderConsumerGroup/consumer_group_commits_on_close": brokenHelper,
  "TestReaderConsumerGroup/consumer_group_rebalance":
    "two readers share 3 partitions of 8 records, and each expects 12",
  "TestReaderConsumerGroup/verify_offset_committed": brokenHelper,
  "TestReaderConsumerGroup/verify_offset_committed_when_using_interval_committer": brokenHelper,
};
