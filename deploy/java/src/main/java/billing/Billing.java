package billing;

import java.util.HashSet;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;

/** A small service that writes one invoice for each order of a topic with one partition. */
@SpringBootApplication
public class Billing {
  /** Stands for the service's database, which outlives a restart. */
  static class Ledger {
    final Set<String> billed = new HashSet<>();
    volatile int read;
    /** The orders that expired before they were read. */
    volatile long missed;
    volatile long next;
  }

  volatile Ledger ledger = new Ledger();
  private final KafkaTemplate<String, String> kafka;

  Billing(KafkaTemplate<String, String> kafka) {
    this.kafka = kafka;
  }

  /** By default, Spring skips a record after ten quick attempts. */
  @Bean
  static DefaultErrorHandler retryForever() {
    return new DefaultErrorHandler(new FixedBackOff(100, FixedBackOff.UNLIMITED_ATTEMPTS));
  }

  @KafkaListener(id = "billing", topics = "orders")
  void bill(ConsumerRecord<String, String> order) {
    ledger.missed += Math.max(0, order.offset() - ledger.next);
    ledger.next = Math.max(ledger.next, order.offset() + 1);
    if (!ledger.billed.contains(order.key())) {
      kafka.send("invoices", order.key(), order.value()).join();
      ledger.billed.add(order.key());
    }
    ledger.read++;
  }
}
