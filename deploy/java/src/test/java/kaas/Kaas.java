package kaas;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Collection;
import java.util.Map;
import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Kafka-compatible brokers for JUnit 5 or later, from {@code kaas test-broker}. Copy this file into
 * your tests, and put kaas on the PATH. It needs Java 17.
 *
 * <p>As an extension, it resets the brokers after each test. With {@code KAAS_TEST_KEEP=1}, a
 * failed test keeps its data. The brokers end with the JVM, so a cached Spring context stays valid.
 */
public final class Kaas implements AfterEachCallback {
  private final Process process;
  private final String started;

  private Kaas(Map<String, ?> options) throws IOException {
    process = new ProcessBuilder("kaas", "test-broker")
        .redirectError(ProcessBuilder.Redirect.INHERIT).start();
    started = call("start", options);
  }

  /** Takes {@code brokers}, {@code topics}, {@code settings} and {@code fixtures}. */
  public static Kaas start(Map<String, ?> options) {
    try {
      return new Kaas(options);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  /** Returns the value for {@code bootstrap.servers}. */
  public String bootstrap() {
    return field(started, "bootstrap");
  }

  public String registryUrl() {
    return field(started, "registryUrl");
  }

  /** Returns to the state after the start, at the same addresses. */
  public void reset() {
    call("reset", Map.of());
  }

  /** Takes {@code name}, {@code partitions} and {@code config}. */
  public void createTopic(Map<String, ?> topic) {
    call("createTopic", topic);
  }

  /**
   * Takes {@code api}, {@code topic}, {@code broker} and {@code times}, and then {@code error},
   * {@code applied}, {@code delayMs} or {@code loseResponse}.
   */
  public void addFault(Map<String, ?> fault) {
    call("addFault", fault);
  }

  public void clearFaults() {
    call("clearFaults", Map.of());
  }

  public void dropConnections() {
    call("dropConnections", Map.of());
  }

  /** Returns the leader's node id, and waits for a failover. */
  public int leaderOf(String topic, int partition) {
    var answer = call("leaderOf", Map.of("topic", topic, "partition", partition));
    return Integer.parseInt(field(answer, "result"));
  }

  public void movePartition(String topic, int partition, int to) {
    call("movePartition", Map.of("topic", topic, "partition", partition, "to", to));
  }

  public void stopBroker(int broker) {
    call("stopBroker", Map.of("broker", broker));
  }

  public void crashBroker(int broker) {
    call("crashBroker", Map.of("broker", broker));
  }

  public void startBroker(int broker) {
    call("startBroker", Map.of("broker", broker));
  }

  /** Sets the brokers' clock ahead, and applies retention and compaction. */
  public void advanceClock(Duration by) {
    call("advanceClock", Map.of("ms", by.toMillis()));
  }

  /** Copies the data into a folder that stays. Returns the command that opens it in the console. */
  public String keep() {
    return field(call("keep", Map.of()), "command");
  }

  public String logs() {
    return field(call("logs", Map.of()), "result");
  }

  @Override
  public void afterEach(ExtensionContext test) {
    if (test.getExecutionException().isPresent() && System.getenv("KAAS_TEST_KEEP") != null) {
      System.err.println("kaas has kept the data. To look at it, run: " + keep());
    }
    reset();
  }

  private synchronized String call(String method, Map<String, ?> params) {
    try {
      var calls = process.outputWriter(UTF_8);
      calls.write(json(Map.of("method", method, "params", params)) + "\n");
      calls.flush();
      var answer = process.inputReader(UTF_8).readLine();
      var error = answer == null ? "the process has ended" : field(answer, "error");
      if (error != null) {
        throw new IllegalStateException("kaas: " + error);
      }
      return answer;
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  // The JDK has no JSON, and this file should need no library.
  private static String json(Object value) {
    if (value instanceof Map<?, ?> map) {
      return map.entrySet().stream().map(one -> json(one.getKey()) + ":" + json(one.getValue()))
          .collect(joining(",", "{", "}"));
    } else if (value instanceof Collection<?> items) {
      return items.stream().map(Kaas::json).collect(joining(",", "[", "]"));
    } else if (value == null || value instanceof Number || value instanceof Boolean) {
      return String.valueOf(value);
    }
    return value.toString().chars().mapToObj("\\u%04x"::formatted).collect(joining("", "\"", "\""));
  }

  /** Returns a text or a whole number of an answer; null if there is none of that name. */
  private static String field(String answer, String name) {
    var pattern = "[{,]\"" + name + "\":(?:(\\d+)|\"((?:[^\"\\\\]++|\\\\.)*+)\")";
    var match = Pattern.compile(pattern).matcher(answer);
    if (!match.find()) {
      return null;
    }
    return match.group(1) != null ? match.group(1) : match.group(2).translateEscapes();
  }
}
