package spring;

import java.util.List;
import java.util.Map;
import kaas.Kaas;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ApplicationContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

/** A record that is sent right after a reset comes before the listener has joined again. */
@SpringBootTest
class ResetTest {
  /** A reset would undo the application's NewTopic. */
  private static final List<?> TOPICS = List.of("in", Map.of("name", "out", "partitions", 3));

  @RegisterExtension
  static final Kaas kaas = Kaas.start(Map.of("topics", TOPICS)).resetAfterEach();

  @DynamicPropertySource
  static void connect(DynamicPropertyRegistry properties) {
    properties.add("spring.kafka.bootstrap-servers", kaas::bootstrap);
  }

  /** The parameter makes Spring start the listener first. */
  @BeforeAll
  static void waitOnlyOnce(ApplicationContext context) {
    kaas.waitForAssignment();
  }

  @RepeatedTest(3)
  void listenerOnLatestMissesNothing(TestInfo test) {
    ListenerTest.assertCopied(kaas, test.getDisplayName());
  }
}
