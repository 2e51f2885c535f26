package plain;

import static org.assertj.core.api.Assertions.assertThat;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import kaas.EmbeddedKaas;
import kaas.Kaas;
import kaas.KaasRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** An application with a repartition topic and a changelog lives through several clears. */
@EmbeddedKaas(topics = {"words", "counts"}, partitions = 3)
class StreamsTest {
  @ParameterizedTest
  @CsvSource({"at_least_once, classic", "exactly_once_v2, classic", "exactly_once_v2, streams"})
  void countingGoesOnAfterClear(String guarantee, String protocol, Kaas kaas, @TempDir Path state) {
    var builder = new StreamsBuilder();
    builder.<String, String>stream("words").groupBy((key, word) -> word).count()
        .toStream().mapValues(count -> count.toString()).to("counts");
    var config = new StreamsConfig(Map.of(
        "application.id", "counter",
        "bootstrap.servers", kaas.bootstrap(),
        "processing.guarantee", guarantee,
        "group.protocol", protocol,
        "state.dir", state.toString(),
        "commit.interval.ms", 100,
        "default.key.serde", Serdes.StringSerde.class,
        "default.value.serde", Serdes.StringSerde.class));
    try (var streams = new KafkaStreams(builder.build(), config)) {
      streams.start();
      for (var word : List.of("gouda", "edam", "brie")) {
        kaas.waitForAssignment("counter");
        kaas.produce("words", "a", word);
        kaas.produce("words", "b", word);
        kaas.waitUntilIdle();
        var counts = new HashMap<String, String>();
        for (KaasRecord count : kaas.records("counts")) {
          counts.put(count.key(), count.value());
        }
        assertThat(counts).isEqualTo(Map.of(word, "2"));
        kaas.clear();
      }
      assertThat(streams.state().isRunningOrRebalancing()).isTrue();
    }
  }
}
