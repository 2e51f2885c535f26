package kaas.tests;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The command `share`: a member of a share group. */
final class Share {
  private Share() {}

  static Object run(String bootstrap, Request request, long id, Main.Events events) {
    AtomicBoolean stopped = new AtomicBoolean();
    Main.stops.put(id, () -> stopped.set(true));
    Map<String, Object> properties = Main.map("bootstrap.servers", bootstrap, "group.id", request.get("groupId"),
        "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit", "max.poll.records", 20);
    try (var consumer = new KafkaShareConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(request.text("topic", "")));
      while (!stopped.get()) {
        List<Object> seen = new ArrayList<>();
        for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
          consumer.acknowledge(record, AcknowledgeType.valueOf(record.key().split("-")[0]));
          seen.add(List.of(record.key(), (long) record.deliveryCount().get()));
        }
        if (seen.isEmpty()) continue;
        events.emit("shared", "records", seen, "isConfirmed", consumer.commitSync().values().stream().allMatch(Optional::isEmpty));
      }
    }
    return Main.map();
  }
}
