package kaas;

import com.google.gson.JsonParser;
import java.util.HashMap;
import java.util.Map;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/** Turns the annotation into the options of {@link Kaas#start}. */
final class AnnotatedCluster {
  private AnnotatedCluster() {}

  static Kaas start(EmbeddedKaas annotation, UnaryOperator<String> placeholders) {
    var settings = new HashMap<>(Map.of("num.partitions", "" + annotation.partitions()));
    for (var setting : annotation.settings()) {
      var parts = placeholders.apply(setting).split("=", 2);
      if (parts.length < 2) {
        throw new IllegalArgumentException("kaas: the setting " + setting + " is not name=value");
      }
      settings.put(parts[0].strip(), parts[1].strip());
    }
    var options = new HashMap<String, Object>();
    options.put("brokers", annotation.brokers());
    options.put("settings", settings);
    options.put("topics", Stream.of(annotation.topics()).map(placeholders)
        .map(name -> Map.of("name", name, "partitions", annotation.partitions())).toList());
    if (!annotation.fixtures().isEmpty()) {
      options.put("fixtures", placeholders.apply(annotation.fixtures()));
    }
    if (annotation.acls().length > 0) {
      options.put("acls",
          Stream.of(annotation.acls()).map(placeholders).map(JsonParser::parseString).toList());
    }
    var kaas = Kaas.start(options);
    return annotation.resetAfterEach() ? kaas.resetAfterEach() : kaas;
  }
}
