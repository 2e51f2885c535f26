package kaas.tests;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The command `write`: one producer that stays open and writes a record to each partition of a topic every few
 * milliseconds, until it is stopped. With a transactional id each such round is a transaction. The first error that the
 * client does not get over by itself ends the command. With `mayBeCutOff`, it never waits for an acknowledgement, and tells
 * only the records that have got one.
 */
final class Write {
  private static final int progressEvery = 10;
  /** Rounds that may be on their way at a time, so that a stall is no burst afterwards. */
  private static final int roundsInFlight = 50;

  private final String bootstrap;
  private final Request request;
  private final Main.Events events;
  private final CountDownLatch stopped = new CountDownLatch(1);

  Write(String bootstrap, Request request, Main.Events events) {
    this.bootstrap = bootstrap;
    this.request = request;
    this.events = events;
  }

  void stop() {
    stopped.countDown();
  }

  /** Tells the offset of each record by partition; the key of the i-th one of a partition is i. */
  Object run() throws Exception {
    int partitions = (int) request.number("partitions", 1);
    boolean isTransactional = request.has("transactionalId");
    boolean mayBeCutOff = request.flag("mayBeCutOff");
    List<List<Future<RecordMetadata>>> sent = new ArrayList<>();
    for (int partition = 0; partition < partitions; partition++) sent.add(new ArrayList<>());
    try (KafkaProducer<byte[], byte[]> producer =
        new KafkaProducer<>(properties(), new ByteArraySerializer(), new ByteArraySerializer())) {
      if (isTransactional) producer.initTransactions();
      for (int round = 0; !stopped.await(request.number("everyMs", 20), TimeUnit.MILLISECONDS); round++) {
        if (isTransactional) producer.beginTransaction();
        byte[] key = String.valueOf(round).getBytes(StandardCharsets.UTF_8);
        for (int partition = 0; partition < partitions; partition++) {
          sent.get(partition).add(producer.send(new ProducerRecord<>(request.text("topic", ""), partition, key, key)));
        }
        if (isTransactional) producer.commitTransaction();
        int awaited = isTransactional ? round : round - roundsInFlight;
        if (awaited < 0) continue;
        if (mayBeCutOff && !sent.stream().allMatch(ofPartition -> ofPartition.get(awaited).isDone())) continue;
        for (List<Future<RecordMetadata>> ofPartition : sent) ofPartition.get(awaited).get();
        if (awaited % progressEvery == 0) events.emit("progress", "acked", (long) awaited * partitions);
      }
      if (mayBeCutOff) {
        for (List<Future<RecordMetadata>> ofPartition : sent) ofPartition.removeIf(future -> !future.isDone());
        producer.close(Duration.ZERO);
      }
    }
    List<Object> offsets = new ArrayList<>();
    for (List<Future<RecordMetadata>> ofPartition : sent) {
      List<Object> acked = new ArrayList<>();
      for (Future<RecordMetadata> future : ofPartition) acked.add(future.get().offset());
      offsets.add(acked);
    }
    return Main.map("offsets", offsets);
  }

  private Map<String, Object> properties() {
    Map<String, Object> properties = new HashMap<>();
    properties.put("bootstrap.servers", bootstrap);
    properties.put("acks", "all");
    properties.put("linger.ms", 0);
    if (request.has("transactionalId")) properties.put("transactional.id", request.text("transactionalId", ""));
    else properties.put("enable.idempotence", request.flag("idempotent"));
    request.addConfig(properties);
    return properties;
  }
}
