package cycle;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Copies records from one topic to another, with the clients' defaults. */
@SpringBootApplication
class Copier {
  final BlockingQueue<String> output = new LinkedBlockingQueue<>();
  private final KafkaTemplate<String, String> kafka;

  Copier(KafkaTemplate<String, String> kafka) {
    this.kafka = kafka;
  }

  @KafkaListener(id = "copier", topics = "in")
  void copy(String value) {
    kafka.send("out", value).join();
  }

  /** How a test sees the output if the broker cannot show it. */
  @KafkaListener(id = "observer", topics = "out", autoStartup = "${observed:true}")
  void observe(String value) {
    output.add(value);
  }
}
