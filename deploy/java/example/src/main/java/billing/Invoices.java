package billing;

import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.stereotype.Component;

/** Writes invoices under the key of their order, by which readers know a duplicate. */
@Component
class Invoices {
  private final KafkaTemplate<String, String> kafka;

  Invoices(KafkaTemplate<String, String> kafka) {
    this.kafka = kafka;
  }

  /** Returns when the invoice is stored, and throws if that has failed. */
  void send(String order, String amount) {
    kafka.send("invoices", order, amount).join();
  }
}
