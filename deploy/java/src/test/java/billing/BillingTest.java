package billing;

import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletionException;
import kaas.Kaas;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.Lifecycle;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

/** The context and its producer live through all tests. The fixtures have order-1. */
@SpringBootTest(properties = {"spring.kafka.listener.auto-startup=false", "logging.level.root=off"})
class BillingTest {
  @RegisterExtension
  static final Kaas kaas = Kaas.start(Map.of("brokers", 2, "fixtures", "src/test/fixtures"));

  @Autowired Billing billing;
  @Autowired KafkaTemplate<String, String> kafka;
  @Autowired KafkaListenerEndpointRegistry listeners;

  @DynamicPropertySource
  static void connect(DynamicPropertyRegistry properties) {
    properties.add("spring.kafka.bootstrap-servers", kaas::bootstrap);
  }

  @AfterEach
  void forget() {
    listener().stop();
    billing.ledger = new Billing.Ledger();
  }

  @Test
  void refusedInvoiceIsSentAgain() throws IOException {
    kaas.addFault(Map.of("api", "Produce", "times", 12, "error", "NOT_ENOUGH_REPLICAS"));
    billUntilRead(1);
    assertEquals("order-1", invoices());
  }

  @Test
  void orderThatWasStoredTwiceIsBilledOnce() throws IOException {
    order("order-2");
    kaas.addFault(
        Map.of("api", "Produce", "times", 1, "error", "REQUEST_TIMED_OUT", "applied", true));
    assertThrows(CompletionException.class, () -> kafka.send("orders", "order-3", "{}").join());
    order("order-3");
    billUntilRead(4);
    assertEquals("order-1 order-2 order-3", invoices());
  }

  @Test
  void billingGoesOnAfterCrashOfTheLeader() throws IOException {
    kaas.movePartition("orders", 0, 0);
    kaas.movePartition("invoices", 0, 1);
    billUntilRead(1);
    // The broker crashes while it owes the answer.
    kaas.addFault(Map.of("api", "Produce", "broker", 1, "error", "NOT_ENOUGH_REPLICAS",
        "delayMs", 60_000));
    order("order-2");
    await().atMost(Duration.ofMinutes(1)).until(() -> billing.ledger.next == 2);
    kaas.crashBroker(1);
    billUntilRead(2);
    assertEquals("order-1 order-2", invoices());
  }

  @Test
  void orderIsNotBilledAgainAfterFailedCommit() throws IOException {
    kaas.addFault(Map.of("api", "OffsetCommit", "error", "ILLEGAL_GENERATION"));
    billUntilRead(1);
    listener().stop();
    kaas.clearFaults();
    billUntilRead(2);
    assertEquals("order-1", invoices());
  }

  @Test
  void ordersThatHaveExpiredUnreadAreCounted() {
    kaas.advanceClock(Duration.ofDays(8));
    order("order-2");
    billUntilRead(1);
    assertEquals(1, billing.ledger.missed);
  }

  /** The producer has no retries, and may still know the leaders from before the reset. */
  private void order(String key) {
    await().atMost(Duration.ofMinutes(1)).ignoreExceptions()
        .until(() -> kafka.send("orders", key, "{}").join() != null);
  }

  private Lifecycle listener() {
    return listeners.getListenerContainer("billing");
  }

  private void billUntilRead(int orders) {
    listener().start();
    await().atMost(Duration.ofMinutes(1)).until(() -> billing.ledger.read >= orders);
  }

  private String invoices() throws IOException {
    var consume =
        new ProcessBuilder("kaas", "consume", "invoices", "-f", "%k ", "-b", kaas.bootstrap());
    return new String(consume.start().getInputStream().readAllBytes()).trim();
  }
}
