package plain;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import kaas.Kaas;
import kaas.KaasRecord;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Java's values reach the broker, and its answers come back. */
class CallsTest {
  @RegisterExtension
  static final Kaas kaas = Kaas.start(Map.of(
      "brokers", 2, "topics", List.of("orders"), "fixtures", Path.of("src/test/fixtures")));

  record Order(int cents) {}

  @Test
  void textsBytesNullsAndObjectsComeBack() {
    kaas.produce("orders", "Käse \"🧀\"\n", null);
    kaas.produce("orders", null, new byte[] {0, -1});
    kaas.produce("orders", null, new Order(7));
    var records = kaas.records("orders");
    assertThat(records).hasSize(3);
    assertThat(records.get(0).key()).isEqualTo("Käse \"🧀\"\n");
    assertThat(records.get(0).valueBytes()).isNull();
    assertThat(records.get(1).valueBytes()).containsExactly(0, -1);
    assertThat(records.get(2).value()).isEqualTo("{\"cents\":7}");
  }

  @Test
  void recordKeepsItsPartitionHeadersAndTime() {
    var time = Instant.ofEpochMilli(System.currentTimeMillis() - 1000);
    kaas.createTopic(Map.of("name", "wide", "partitions", 3));
    kaas.produce("wide", List.of(
        Map.of("value", "v", "partition", 2, "headers", Map.of("h", "1"), "timestamp", time)));
    assertThat(kaas.records("wide").get(0)).extracting("partition", "headers", "timestamp")
        .containsExactly(2, Map.of("h", "1"), time.toEpochMilli());
  }

  @Test
  void clearAndResetBringTheFixturesBack() {
    for (Runnable cleanUp : List.<Runnable>of(kaas::clear, kaas::reset)) {
      kaas.produce("prices", "coffee", "300");
      cleanUp.run();
      assertThat(kaas.records("prices")).extracting(KaasRecord::key).containsExactly("tea");
    }
  }

  @Test
  void waitInOneThreadBlocksNoCallOfAnother() {
    int hold = kaas.hold(Map.of("api", "Produce"));
    var stored = CompletableFuture.supplyAsync(() -> kaas.records("orders", 1));
    try (var producer = producer()) {
      producer.send(new ProducerRecord<>("orders", "held"));
      kaas.waitForHold(hold);
      assertThat(kaas.records("orders")).isEmpty();
      kaas.release(hold);
      assertThat(stored.join()).extracting(KaasRecord::value).containsExactly("held");
    }
  }

  @Test
  void timeoutsAndRefusalsAreThrown() {
    var soon = Duration.ofMillis(10);
    assertThatThrownBy(() -> kaas.records("orders", 1, soon)).hasMessageContaining("orders");
    assertThatThrownBy(() -> kaas.waitForAssignment(Map.of("group", "absent", "timeoutMs", soon)))
        .hasMessageContaining("absent");
    assertThatThrownBy(() -> kaas.evict("absent", "member")).hasMessageContaining("absent");
    assertThatThrownBy(() -> kaas.addFault(Map.of("colour", "red"))).hasMessageContaining("colour");
    int hold = kaas.hold(Map.of("api", "EndTxn"));
    assertThatThrownBy(() -> kaas.waitForHold(hold, soon)).hasMessageContaining("EndTxn");
    assertThatThrownBy(kaas::checkFaults).hasMessageContaining("EndTxn");
  }

  @Test
  void refusedWritesEndOnRequest() {
    try (var producer = producer()) {
      kaas.refuseWrites(Map.of("topic", "orders", "error", "INVALID_RECORD"));
      assertThatThrownBy(producer.send(new ProducerRecord<>("orders", "refused"))::get)
          .hasMessageContaining("InvalidRecord");
      kaas.acceptWrites();
      producer.send(new ProducerRecord<>("orders", "accepted"));
    }
    assertThat(kaas.records("orders")).extracting(KaasRecord::value).containsExactly("accepted");
  }

  @Test
  void leadershipFollowsMovesCrashesAndStops() {
    assertThat(String.join(",", kaas.brokers())).isEqualTo(kaas.bootstrap());
    kaas.movePartition("orders", 0, 1);
    assertThat(kaas.leaderOf("orders", 0)).isEqualTo(1);
    kaas.crashBroker(1);
    assertThat(kaas.leaderOf("orders", 0)).isEqualTo(0);
    kaas.startBroker(1);
    kaas.stopBroker(0);
    assertThat(kaas.leaderOf("orders", 0)).isEqualTo(1);
  }

  @Test
  void advanceClockAppliesRetention() {
    kaas.produce("orders", "old", "1");
    kaas.advanceClock(Duration.ofDays(8));
    assertThat(kaas.records("orders")).isEmpty();
  }

  private static KafkaProducer<String, String> producer() {
    var text = new StringSerializer();
    return new KafkaProducer<>(Map.of("bootstrap.servers", kaas.bootstrap()), text, text);
  }
}
