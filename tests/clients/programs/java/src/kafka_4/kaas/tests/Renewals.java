package kaas.tests;

import java.lang.reflect.Field;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.slf4j.Logger;

/**
 * The command `renewals`: a share consumer renews one record, and accepts others of several brokers, in one
 * commitSync(). Repeats that until the broker with the renewal has answered both last and earlier, and returns what
 * followed. A consumer that stalls is replaced. The command ends only when each record has been accepted.
 */
final class Renewals {
  private final Set<String> unfinished = new HashSet<>();
  private final Set<String> outcomes = new TreeSet<>();
  private volatile String lastToAnswer;

  Object run(String bootstrap, Request request) throws Exception {
    String topic = request.text("topic", "");
    Map<String, Object> properties = Main.map("bootstrap.servers", bootstrap, "group.id", request.get("groupId"),
        "share.acknowledgement.mode", "explicit", "fetch.max.wait.ms", 20);
    try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
      List<PartitionInfo> partitions = producer.partitionsFor(topic);
      for (int round = 0; !isDone(); ) {
        try (var consumer = new KafkaShareConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
          consumer.subscribe(List.of(topic));
          for (boolean goesOn = true; goesOn && !isDone(); round++) {
            // With two records each, every broker has an acceptance to store, and any of them may answer last.
            int count = unfinished.isEmpty() ? 2 * partitions.size() : 0;
            for (int at = 0; at < count; at++) {
              String key = round + "-" + at;
              unfinished.add(key);
              producer.send(new ProducerRecord<>(topic, at / 2, key, ""));
            }
            // The pause lets the records of several brokers gather for one poll.
            Thread.sleep(100);
            goesOn = work(consumer, partitions.get((int) (Math.random() * partitions.size())));
          }
        }
      }
    }
    return Main.map("outcomes", List.copyOf(outcomes));
  }

  private boolean isDone() {
    return outcomes.size() >= 2 && unfinished.isEmpty();
  }

  /** Handles one poll. Returns false if the consumer has stalled. */
  private boolean work(KafkaShareConsumer<String, String> consumer, PartitionInfo renewing) throws Exception {
    ConsumerRecords<String, String> records = consumer.poll(Duration.ZERO);
    ConsumerRecord<String, String> renewed = null;
    if (outcomes.size() < 2 && records.partitions().size() > 1) {
      for (var record : records) if (record.partition() == renewing.partition()) renewed = record;
    }
    if (renewed != null) watchResponses(consumer);
    commit(consumer, records, renewed);
    if (renewed == null) return true;
    String order = lastToAnswer.equals(renewing.leader().idString()) ? "last" : "earlier";
    // A renewed record returns from the client's memory, so this poll does not depend on the brokers' speed.
    records = consumer.poll(Duration.ofMillis(200));
    outcomes.add("renewal answered " + order + ": " + (records.isEmpty() ? "stalls" : "goes on"));
    commit(consumer, records, null);
    return !records.isEmpty();
  }

  private void commit(KafkaShareConsumer<String, String> consumer, ConsumerRecords<String, String> records,
      ConsumerRecord<String, String> renewed) {
    for (var record : records) {
      consumer.acknowledge(record, record == renewed ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT);
      if (record != renewed) unfinished.remove(record.key());
    }
    var errors = consumer.commitSync();
    if (errors.values().stream().anyMatch(Optional::isPresent)) throw new IllegalStateException(errors.toString());
  }

  /** Only the debug log of the client's network layer tells the order of responses, so this takes its logger's place. */
  private void watchResponses(Object consumer) throws ReflectiveOperationException {
    Object owner = consumer;
    for (String name : List.of("delegate", "applicationEventHandler", "networkThread", "networkClientDelegate", "client")) {
      owner = field(owner, name).get(owner);
    }
    Object logger = Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {Logger.class}, (self, method, args) -> {
      if (args != null && args[0].toString().startsWith("Received {} response from node {}")) {
        Object[] values = (Object[]) args[1];
        if (values[0] == ApiKeys.SHARE_ACKNOWLEDGE) lastToAnswer = values[1].toString();
      }
      return method.getName().equals("isDebugEnabled");
    });
    field(owner, "log").set(owner, logger);
  }

  private static Field field(Object owner, String name) throws NoSuchFieldException {
    Field field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
