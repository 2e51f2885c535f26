package kaas;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives a test class a cluster, in place of {@code @EmbeddedKafka}. A parameter of the type {@link
 * Kaas} receives it.
 *
 * <p>With Spring, the cluster is a bean, and lasts as long as the cached context. Its address is in
 * {@code spring.kafka.bootstrap-servers} and {@code spring.embedded.kafka.brokers}. There are also
 * the properties {@code kaas.registry-url} and {@code kaas.ca-file}. Texts in this annotation may
 * have placeholders.
 *
 * <p>Without Spring, each test has a cluster of its own, unless the constructor or a {@code
 * BeforeAll} method asks for one.
 *
 * <p>Tests that share a cluster take turns, and it is {@linkplain Kaas#clear cleared} after each.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith(EmbeddedKaasExtension.class)
public @interface EmbeddedKaas {
  /** The topics to create. */
  String[] topics() default {};

  /** The partitions of each topic that names no number. The default is that of EmbeddedKafka. */
  int partitions() default 2;

  /** The number of brokers. */
  int brokers() default 1;

  /** Broker settings, each as {@code name=value}. */
  String[] settings() default {};

  /** A folder of topics, records and schemas, relative to the working directory. */
  String fixtures() default "";

  /** ACLs, each as a JSON object. */
  String[] acls() default {};

  /** Whether a shared cluster is {@linkplain Kaas#reset reset} after each test, not cleared. */
  boolean resetAfterEach() default false;
}
