package billing;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.Map;
import kaas.EmbeddedKaas;
import kaas.Kaas;
import kaas.KaasRecord;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

/** The context and its listener live through all tests, and each test begins without records. */
@SpringBootTest
@EmbeddedKaas(topics = "orders")
class BillingTest {
  @Autowired Kaas kaas;

  @BeforeEach
  void waitForTheListener() {
    kaas.waitForAssignment("billing");
  }

  @Test
  void orderIsBilled() {
    kaas.produce("orders", "order-1", "1999");
    assertThat(kaas.records("invoices", 1)).extracting(KaasRecord::value).containsExactly("1999");
  }

  @Test
  void refusedInvoiceIsSentAgain() {
    kaas.addFault(
        Map.of("api", "Produce", "topic", "invoices", "times", 2, "error", "NOT_ENOUGH_REPLICAS"));
    kaas.produce("orders", "order-2", "500");
    kaas.waitUntilIdle();
    assertThat(kaas.records("invoices")).extracting(KaasRecord::key).containsExactly("order-2");
  }

  @Test
  void orderIsBilledAgainIfTheListenerIsEvictedBeforeItsCommit() {
    kaas.hold(Map.of("api", "Produce", "topic", "invoices"));
    kaas.produce("orders", "order-3", "750");
    kaas.waitForHold();
    kaas.evict("billing");
    kaas.release();
    assertThat(kaas.records("invoices", 2)).extracting(KaasRecord::key)
        .containsExactly("order-3", "order-3");
  }

  @Test
  void noFailureLosesAnOrder() {
    kaas.eachFailure(() -> {
      kaas.waitForAssignment("billing");
      kaas.produce("orders", "order-4", "100");
      kaas.waitUntilIdle();
      assertThat(kaas.records("invoices")).extracting(KaasRecord::key).containsOnly("order-4");
    });
  }
}
