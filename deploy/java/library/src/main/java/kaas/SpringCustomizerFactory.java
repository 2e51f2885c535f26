package kaas;

import java.util.List;
import java.util.Map;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Spring's side of {@link EmbeddedKaas}, which Spring finds through {@code spring.factories}. */
final class SpringCustomizerFactory implements ContextCustomizerFactory {
  private static final String BEAN = "embeddedKaas";

  @Override
  public ContextCustomizer createContextCustomizer(
      Class<?> testClass, List<ContextConfigurationAttributes> configuration) {
    var annotation = TestContextAnnotationUtils.findMergedAnnotation(testClass, EmbeddedKaas.class);
    return annotation == null ? null : new Customizer(annotation);
  }

  /** Is part of the key of Spring's cache, so only classes with equal annotations share. */
  private record Customizer(EmbeddedKaas annotation) implements ContextCustomizer {
    @Override
    public void customizeContext(
        ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
      // The levels of a @ContextHierarchy share the cluster of the first.
      if (context.getParent() != null && context.getParent().containsBean(BEAN)) {
        publish(context, context.getParent().getBean(BEAN, Kaas.class));
        return;
      }
      var kaas =
          AnnotatedCluster.start(annotation, context.getEnvironment()::resolveRequiredPlaceholders);
      var beans = (DefaultSingletonBeanRegistry) context.getBeanFactory();
      beans.registerSingleton(BEAN, kaas);
      // As the first to be registered, it is the last to end, after the application's clients.
      beans.registerDisposableBean(BEAN, kaas::close);
      publish(context, kaas);
    }

    private static void publish(ConfigurableApplicationContext context, Kaas kaas) {
      context.getEnvironment().getPropertySources().addFirst(new MapPropertySource(BEAN, Map.of(
          "spring.kafka.bootstrap-servers", kaas.bootstrap(),
          "spring.embedded.kafka.brokers", kaas.bootstrap(),
          "kaas.registry-url", kaas.registryUrl(),
          "kaas.ca-file", kaas.caFile())));
    }
  }
}
