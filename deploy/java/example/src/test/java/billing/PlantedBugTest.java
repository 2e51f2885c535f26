package billing;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.concurrent.CompletionException;
import kaas.EmbeddedKaas;
import kaas.Kaas;
import kaas.KaasRecord;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;
import org.springframework.kafka.core.KafkaTemplate;

/** The same service with a bug, which a plain test passes and eachFailure finds. */
@SpringBootTest
@EmbeddedKaas(topics = "orders")
@Import(PlantedBugTest.CarelessInvoices.class)
class PlantedBugTest {
  /** Only logs a failure, so the order is committed without an invoice. */
  @Primary
  static class CarelessInvoices extends Invoices {
    CarelessInvoices(KafkaTemplate<String, String> kafka) {
      super(kafka);
    }

    @Override
    void send(String order, String amount) {
      try {
        super.send(order, amount);
      } catch (CompletionException failure) {
        LoggerFactory.getLogger(Invoices.class).error("Cannot bill {}", order, failure);
      }
    }
  }

  @Autowired Kaas kaas;

  @Test
  void orderIsBilled() {
    kaas.waitForAssignment("billing");
    kaas.produce("orders", "order-1", "1999");
    kaas.waitUntilIdle();
    assertThat(kaas.records("invoices")).extracting(KaasRecord::key).containsOnly("order-1");
  }

  @Test
  void eachFailureFindsTheLostOrder() {
    assertThatThrownBy(() -> kaas.eachFailure(this::orderIsBilled))
        .hasMessageContainingAll("kaas.addFault(Map.of(", "invoices", "UNKNOWN_SERVER_ERROR")
        .cause().hasMessageContaining("order-1");
  }
}
