package plain;

import static java.util.concurrent.TimeUnit.MINUTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CyclicBarrier;
import kaas.EmbeddedKaas;
import kaas.Kaas;
import kaas.KaasRecord;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.testkit.engine.EngineTestKit;

/** Who owns a cluster, and for how long. Each test runs a class below in JUnit's parallel mode. */
class LifecycleTest {
  private static final Map<String, ?> OPTIONS = Map.of("topics", List.of("orders"));
  private static final Set<Kaas> used = ConcurrentHashMap.newKeySet();
  private static final CyclicBarrier both = new CyclicBarrier(2);

  @BeforeEach
  void forget() {
    used.clear();
  }

  @Test
  void springIsAbsent() {
    assertThatThrownBy(() -> Class.forName("org.springframework.core.SpringVersion"))
        .isInstanceOf(ClassNotFoundException.class);
  }

  @Test
  void instanceFieldGivesEachTestItsOwnClusterAtOnce() {
    assertThat(failures(InstanceField.class, 2)).isEmpty();
    assertThat(used).hasSize(2).allSatisfy(LifecycleTest::assertClosed);
  }

  @Test
  void annotationGivesEachTestItsOwnClusterAtOnce() {
    assertThat(failures(Annotated.class, 2)).isEmpty();
    assertThat(used).hasSize(2).allSatisfy(LifecycleTest::assertClosed);
  }

  @Test
  void testsTakeTurnsOnStaticFieldWhichOutlivesItsClass() {
    assertThat(failures(StaticField.class, 8)).isEmpty();
    assertThat(StaticField.kaas.records("orders")).isEmpty();
    StaticField.kaas.close();
    assertClosed(StaticField.kaas);
  }

  @Test
  void clusterThatBeforeAllAsksForIsSharedAndEndsWithItsClass() {
    assertThat(failures(AskedByClass.class, 4)).isEmpty();
    assertThat(used).hasSize(1).allSatisfy(LifecycleTest::assertClosed);
  }

  @Test
  void ruleThatNeverFiredFailsItsTest() {
    for (var testClass : List.of(UnfiredInField.class, UnfiredAnnotated.class)) {
      assertThat(failures(testClass, 2)).singleElement()
          .satisfies(failure -> assertThat(failure).hasMessageContaining("misspelt"));
    }
  }

  @Test
  void resetAfterEachRemovesTopicsToo() {
    assertThat(failures(Resetting.class, 2)).isEmpty();
  }

  static class InstanceField {
    @RegisterExtension final Kaas kaas = Kaas.start(OPTIONS);

    @RepeatedTest(2)
    void test(TestInfo test) throws Exception {
      both.await(1, MINUTES);
      seeOnlyOwnRecord(kaas, test);
    }
  }

  @EmbeddedKaas(topics = "orders", fixtures = "src/test/fixtures")
  static class Annotated {
    @Nested
    class Inner {
      @RepeatedTest(2)
      void test(Kaas kaas, TestInfo test) throws Exception {
        both.await(1, MINUTES);
        seeOnlyOwnRecord(kaas, test);
        assertThat(kaas.records("prices")).hasSize(1);
      }
    }
  }

  static class StaticField {
    @RegisterExtension static final Kaas kaas = Kaas.start(OPTIONS);

    @RepeatedTest(8)
    void test(TestInfo test) {
      seeOnlyOwnRecord(kaas, test);
    }
  }

  @EmbeddedKaas(topics = "orders")
  static class AskedByClass {
    @BeforeAll
    static void ask(Kaas kaas) {
      used.add(kaas);
    }

    @RepeatedTest(4)
    void test(Kaas kaas, TestInfo test) {
      seeOnlyOwnRecord(kaas, test);
    }
  }

  static class UnfiredInField {
    @RegisterExtension static final Kaas kaas = Kaas.start(OPTIONS);

    @Test
    void guilty() {
      kaas.refuseWrites(Map.of("topic", "misspelt"));
    }

    @Test
    void innocent(TestInfo test) {
      seeOnlyOwnRecord(kaas, test);
    }
  }

  @EmbeddedKaas(topics = "orders")
  static class UnfiredAnnotated {
    @Test
    void guilty(Kaas kaas) {
      kaas.refuseWrites(Map.of("topic", "misspelt"));
    }

    @Test
    void innocent(Kaas kaas, TestInfo test) {
      seeOnlyOwnRecord(kaas, test);
    }
  }

  static class Resetting {
    @RegisterExtension static final Kaas kaas = Kaas.start().resetAfterEach();

    @RepeatedTest(2)
    void test() {
      assertThatThrownBy(() -> kaas.leaderOf("made", 0)).hasMessageContaining("made");
      kaas.createTopic(Map.of("name", "made"));
    }
  }

  private static void seeOnlyOwnRecord(Kaas kaas, TestInfo test) {
    used.add(kaas);
    var name = test.getDisplayName();
    kaas.produce("orders", null, name);
    assertThat(kaas.records("orders")).extracting(KaasRecord::value).containsExactly(name);
  }

  private static void assertClosed(Kaas kaas) {
    assertThatThrownBy(kaas::logs).hasMessageContaining("is closed");
  }

  private static List<Throwable> failures(Class<?> testClass, int tests) {
    var results = EngineTestKit.engine("junit-jupiter").selectors(selectClass(testClass))
        .configurationParameters(Map.of(
            "junit.jupiter.execution.parallel.enabled", "true",
            "junit.jupiter.execution.parallel.mode.default", "concurrent",
            "junit.jupiter.execution.parallel.config.strategy", "fixed",
            "junit.jupiter.execution.parallel.config.fixed.parallelism", "4"))
        .execute();
    assertThat(results.testEvents().started().count()).isEqualTo(tests);
    return results.allEvents().failed()
        .map(event -> event.getRequiredPayload(TestExecutionResult.class))
        .map(result -> result.getThrowable().orElseThrow()).toList();
  }
}
