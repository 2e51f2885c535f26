package kaas;

import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * JUnit's side of {@link EmbeddedKaas}. It loads no class of Spring unless Spring runs the test.
 *
 * <p>Without Spring, a cluster is in the store of the class or the test that first asks for it,
 * under its annotation. A store also shows its parents' values, but removes only its own.
 */
final class EmbeddedKaasExtension
    implements BeforeEachCallback, AfterEachCallback, AfterAllCallback, ParameterResolver {
  private static final Namespace NAMESPACE = Namespace.create(EmbeddedKaasExtension.class);
  private static final String SPRING =
      "org.springframework.test.context.junit.jupiter.SpringExtension";

  /** Hides the cluster from JUnit, which closes any AutoCloseable in a store. */
  private record Turn(Kaas kaas) {}

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == Kaas.class
        && !(usesSpring(context) && SpringBeans.resolves(parameter, context));
  }

  @Override
  public Kaas resolveParameter(ParameterContext parameter, ExtensionContext context) {
    return cluster(context);
  }

  @Override
  public void beforeEach(ExtensionContext test) throws InterruptedException {
    var kaas = cluster(test);
    // After the test, @DirtiesContext may have closed the context. Asking again would load another.
    store(test).put(Turn.class, new Turn(kaas));
    kaas.beforeEach(test);
  }

  @Override
  public void afterEach(ExtensionContext test) {
    var turn = store(test).remove(Turn.class, Turn.class);
    if (turn == null) {
      return;
    }
    var own = removeOwn(test);
    if (own.isPresent()) {
      own.get().endTest(test, own.get()::close);
    } else {
      turn.kaas().afterEach(test);
    }
  }

  @Override
  public void afterAll(ExtensionContext testClass) {
    removeOwn(testClass).ifPresent(Kaas::close);
  }

  private static Kaas cluster(ExtensionContext context) {
    if (usesSpring(context)) {
      return SpringBeans.cluster(context);
    }
    return store(context).getOrComputeIfAbsent(annotation(context).orElseThrow(),
        annotation -> AnnotatedCluster.start(annotation, UnaryOperator.identity()), Kaas.class);
  }

  private static Optional<Kaas> removeOwn(ExtensionContext context) {
    return annotation(context).map(annotation -> store(context).remove(annotation, Kaas.class));
  }

  private static Store store(ExtensionContext context) {
    return context.getStore(NAMESPACE);
  }

  private static Optional<EmbeddedKaas> annotation(ExtensionContext context) {
    return testClasses(context)
        .flatMap(type -> AnnotationSupport.findAnnotation(type, EmbeddedKaas.class).stream())
        .findFirst();
  }

  private static boolean usesSpring(ExtensionContext context) {
    return testClasses(context)
        .flatMap(type ->
            AnnotationSupport.findRepeatableAnnotations(type, ExtendWith.class).stream())
        .flatMap(extendWith -> Stream.of(extendWith.value()))
        .anyMatch(extension -> extension.getName().equals(SPRING));
  }

  /** Returns the test's class, and then those in which it is nested. */
  private static Stream<Class<?>> testClasses(ExtensionContext context) {
    return Stream.iterate(context, one -> one != null, one -> one.getParent().orElse(null))
        .<Class<?>>flatMap(one -> one.getTestClass().stream()).distinct();
  }
}
