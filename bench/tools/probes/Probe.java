import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The probe for Java; see bench/support/probe.ts. */
class Probe {
  public static void main(String[] args) throws Exception {
    String name = args[1];
    Map<String, Object> config =
        new HashMap<>(Map.of("bootstrap.servers", args[0], "group.id", name, "auto.offset.reset", "earliest"));
    for (String setting : List.of(args).subList(2, args.length)) config.put(setting.split("=")[0], setting.split("=")[1]);
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
    new Thread(() -> read(config, System.getenv().getOrDefault("PROBE_SOURCE", name))).start();
    var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    while (true) {
      for (int partition = 0; partition < 12; partition++) {
        var record = new ProducerRecord<String, String>(name, partition, null, "" + System.currentTimeMillis());
        producer.send(record, (metadata, error) ->
            System.out.println((error == null ? "write " : "fail ") + record.partition() + " " + record.value()));
      }
      Thread.sleep(200);
    }
  }

  static void read(Map<String, Object> config, String topic) {
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    while (true) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        System.out.println("read " + record.partition() + " " + record.value());
      }
    }
  }

  static void fail(Throwable error) {
    error.printStackTrace();
    System.exit(1);
  }
}
