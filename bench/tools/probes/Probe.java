import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.VoidDeserializer;
import org.apache.kafka.common.serialization.VoidSerializer;

/** The probe for Java; see bench/support/probe.ts. */
class Probe {
  public static void main(String[] args) throws Exception {
    String name = args[1];
    Map<String, Object> config =
        new HashMap<>(Map.of("bootstrap.servers", args[0], "group.id", name, "auto.offset.reset", "earliest"));
    for (String setting : List.of(args).subList(2, args.length)) config.put(setting.split("=")[0], setting.split("=")[1]);
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
    new Thread(() -> read(config, name)).start();
    var producer = new KafkaProducer<>(config, new VoidSerializer(), new VoidSerializer());
    while (true) {
      for (int partition = 0; partition < 12; partition++) {
        producer.send(new ProducerRecord<>(name, partition, null, null), (record, error) -> {
          if (error != null) fail(error);
          System.out.println("write " + record.partition() + " " + record.timestamp());
        });
      }
      Thread.sleep(200);
    }
  }

  static void read(Map<String, Object> config, String topic) {
    var consumer = new KafkaConsumer<>(config, new VoidDeserializer(), new VoidDeserializer());
    consumer.subscribe(List.of(topic));
    while (true) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        System.out.println("read " + record.partition() + " " + record.timestamp());
      }
    }
  }

  static void fail(Throwable error) {
    error.printStackTrace();
    System.exit(1);
  }
}
