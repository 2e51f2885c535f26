package billing;

import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;

/** A small service that writes an invoice for each order, at least once. All is at its defaults. */
@SpringBootApplication
public class Billing {
  private final Invoices invoices;

  Billing(Invoices invoices) {
    this.invoices = invoices;
  }

  @Bean
  static NewTopic invoicesTopic() {
    return TopicBuilder.name("invoices").partitions(3).build();
  }

  /** Spring commits the order when this returns, and calls it again if it throws. */
  @KafkaListener(groupId = "billing", topics = "orders")
  void bill(ConsumerRecord<String, String> order) {
    invoices.send(order.key(), order.value());
  }
}
