package spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.io.File;
import java.util.ArrayList;
import java.util.List;
import kaas.EmbeddedKaas;
import kaas.Kaas;
import org.junit.jupiter.api.Test;
import org.junit.platform.testkit.engine.EngineTestKit;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.core.env.Environment;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

/** A cluster belongs to a cached context. Each test runs classes below. */
class ContextTest {
  private static final List<Kaas> used = new ArrayList<>();

  @Test
  void onlyClassesWithEqualAnnotationsShareTheirCluster() {
    var first = clusterOf(Orders.class);
    assertThat(clusterOf(OrdersAgain.class)).isSameAs(first);
    assertThat(clusterOf(Secured.class)).isNotSameAs(first);
  }

  @Test
  void clusterEndsWithItsContext() {
    assertThatThrownBy(clusterOf(Dirtying.class)::logs).hasMessageContaining("is closed");
  }

  static class NoBeans {}

  @SpringJUnitConfig(NoBeans.class)
  abstract static class Base {
    @Test
    void test(Kaas kaas, @Autowired Kaas bean, @Autowired Environment environment) {
      used.add(kaas);
      assertThat(bean).isSameAs(kaas);
      assertThat(List.of("spring.kafka.bootstrap-servers", "spring.embedded.kafka.brokers"))
          .map(environment::getProperty).containsOnly(kaas.bootstrap());
      assertThat(environment.getProperty("kaas.registry-url")).isEqualTo(kaas.registryUrl());
      assertThat(environment.getProperty("kaas.ca-file")).isEqualTo(kaas.caFile());
    }
  }

  @EmbeddedKaas(topics = "orders")
  static class Orders extends Base {}

  @EmbeddedKaas(topics = "orders")
  static class OrdersAgain extends Base {}

  @EmbeddedKaas(
      topics = "orders",
      settings = "listener.security.protocol.map=PLAINTEXT:SSL",
      acls = "{\"principal\": \"User:app\", \"operation\": \"Read\", \"topic\": \"orders\"}")
  static class Secured extends Base {
    @Test
    void settingsApply(Kaas kaas) {
      assertThat(new File(kaas.caFile())).content().contains("BEGIN CERTIFICATE");
    }
  }

  @EmbeddedKaas(topics = "dirty")
  @DirtiesContext(classMode = DirtiesContext.ClassMode.AFTER_EACH_TEST_METHOD)
  static class Dirtying extends Base {}

  private static Kaas clusterOf(Class<?> testClass) {
    used.clear();
    var results = EngineTestKit.engine("junit-jupiter").selectors(selectClass(testClass)).execute();
    results.allEvents().assertStatistics(events -> events.failed(0));
    return used.get(0);
  }
}
