package kaas.tests;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The command `recreate`: a producer and a consumer that stay open while their topic is deleted and created again at once.
 * Tells the offsets that were acknowledged and what was read, of each life of the topic.
 */
final class Recreate {
  private Recreate() {}

  static Object run(Admin admin, String bootstrap, Request request) throws Exception {
    String topic = request.text("topic", "");
    Map<String, Object> producing = new HashMap<>();
    producing.put("bootstrap.servers", bootstrap);
    producing.put("enable.idempotence", request.flag("idempotent"));
    // The first batch for a new topic is retried. Without idempotence, a second request in flight would overtake it.
    if (!request.flag("idempotent")) producing.put("max.in.flight.requests.per.connection", 1);
    Map<String, Object> consuming = new HashMap<>();
    consuming.put("bootstrap.servers", bootstrap);
    consuming.put("auto.offset.reset", "earliest");
    consuming.put("group.id", topic);
    consuming.put("enable.auto.commit", "false");
    List<Object> lives = new ArrayList<>();
    try (KafkaProducer<byte[], byte[]> producer =
            new KafkaProducer<>(producing, new ByteArraySerializer(), new ByteArraySerializer());
        KafkaConsumer<byte[], byte[]> consumer =
            new KafkaConsumer<>(consuming, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.assign(Collections.singletonList(new TopicPartition(topic, 0)));
      int count = 20;
      for (int life = 0; life < request.number("lives", 2); life++, count /= 2) {
        if (life > 0) admin.deleteTopics(Collections.singleton(topic)).all().get();
        admin.createTopics(Collections.singleton(new NewTopic(topic, 1, (short) 1))).all().get();
        String id = admin.describeTopics(Collections.singleton(topic)).allTopicNames().get().get(topic).topicId().toString();
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (int i = 0; i < count; i++) {
          byte[] key = (life + "-" + i).getBytes(StandardCharsets.UTF_8);
          sent.add(producer.send(new ProducerRecord<>(topic, 0, key, new byte[100])));
        }
        List<Object> acked = new ArrayList<>();
        for (Future<RecordMetadata> future : sent) acked.add(future.get().offset());
        List<Object> read = new ArrayList<>();
        long deadline = System.currentTimeMillis() + 60_000;
        while (read.size() < count && System.currentTimeMillis() < deadline) {
          for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(500))) {
            read.add(Arrays.asList(record.offset(), new String(record.key(), StandardCharsets.UTF_8)));
          }
        }
        lives.add(Main.map("topicId", id, "acked", acked, "read", read));
      }
    }
    return Main.map("lives", lives);
  }
}
