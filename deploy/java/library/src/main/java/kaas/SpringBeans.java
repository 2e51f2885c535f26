package kaas;

import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** What JUnit's side asks of Spring. It is a class of its own, because Spring may be absent. */
final class SpringBeans {
  private SpringBeans() {}

  static Kaas cluster(ExtensionContext context) {
    return SpringExtension.getApplicationContext(context).getBean(Kaas.class);
  }

  /** JUnit refuses a parameter that two extensions offer to resolve. */
  static boolean resolves(ParameterContext parameter, ExtensionContext context) {
    return new SpringExtension().supportsParameter(parameter, context);
  }
}
