package kaas;

import com.google.gson.JsonElement;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.ReentrantLock;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.extension.TestInstancePreDestroyCallback;
import org.junit.jupiter.api.function.Executable;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * A cluster of Kafka-compatible brokers for a test. Get one from {@link EmbeddedKaas}, or from
 * {@link #start}. Each method is a call of {@code kaas test-broker}, whose error it throws as an
 * {@link IllegalStateException}. Any thread may call them. A wait takes at most 30 s by default.
 *
 * <p>With {@code @RegisterExtension}, the cluster is {@linkplain #clear cleared} after each test.
 * In an instance field, it ends with that instance. In a static field, it lasts until {@link
 * #close} or the JVM's end, so that a cached Spring context stays valid, and parallel tests take
 * turns. With {@code KAAS_TEST_KEEP=1}, a failed test keeps its data.
 */
public final class Kaas implements
    AutoCloseable, BeforeEachCallback, AfterEachCallback, TestInstancePreDestroyCallback {
  private static final AtomicLong CLUSTERS = new AtomicLong();

  private record Started(
      List<String> brokers, String bootstrap, String registryUrl, String caFile) {}

  private final BrokerProcess process = BrokerProcess.shared();
  private final long cluster = CLUSTERS.incrementAndGet();
  private final AtomicBoolean closed = new AtomicBoolean();
  private final ReentrantLock turn = new ReentrantLock(true);
  private final Started started;
  private volatile boolean resetsAfterEach;

  private Kaas(Map<String, ?> options) {
    started = Json.GSON.fromJson(call("start", options), Started.class);
  }

  /** Starts one broker without topics. */
  public static Kaas start() {
    return start(Map.of());
  }

  /** Takes {@code brokers}, {@code topics}, {@code settings}, {@code fixtures} and {@code acls}. */
  public static Kaas start(Map<String, ?> options) {
    var params = new HashMap<String, Object>(options);
    params.computeIfPresent("fixtures", (name, path) -> Path.of(path.toString()).toAbsolutePath());
    return new Kaas(params);
  }

  /** Makes the extension call {@link #reset} after each test, in place of {@link #clear}. */
  public Kaas resetAfterEach() {
    resetsAfterEach = true;
    return this;
  }

  /** Returns the value for {@code bootstrap.servers}. */
  public String bootstrap() {
    return started.bootstrap();
  }

  /** Returns the address of each broker. */
  public List<String> brokers() {
    return List.copyOf(started.brokers());
  }

  public String registryUrl() {
    return started.registryUrl();
  }

  /** Returns the PEM file that TLS clients should trust. Without TLS, it is an empty text. */
  public String caFile() {
    return started.caFile();
  }

  /**
   * Removes all records and faults, and brings the fixtures back. Connections, members, topics,
   * ACLs and schema IDs stay. Then it does as {@link #checkFaults}.
   */
  public void clear() {
    call("clear", Map.of());
  }

  /** Returns to the state after the start. Then it does as {@link #checkFaults}. */
  public void reset() {
    call("reset", Map.of());
  }

  /** Ends the cluster, and removes its data. Then it does as {@link #checkFaults}. */
  @Override
  public void close() {
    if (!closed.getAndSet(true) && !process.hasEnded()) {
      process.call(cluster, "stop", Map.of());
    }
  }

  /** Takes {@code name}, {@code partitions} and {@code config}. */
  public void createTopic(Map<String, ?> topic) {
    call("createTopic", topic);
  }

  /**
   * Writes a record, which no fault hits. The key and the value may be text, bytes, null, or an
   * object that is written as JSON. They are encoded with the topic's schema if it has one.
   */
  public void produce(String topic, Object key, Object value) {
    var record = new HashMap<String, Object>();
    record.put("key", key);
    record.put("value", value);
    produce(topic, List.of(record));
  }

  /**
   * Writes records, each with {@code value}, and optionally {@code key}, {@code headers}, {@code
   * partition} and {@code timestamp}.
   */
  public void produce(String topic, List<? extends Map<String, ?>> records) {
    call("produce", Map.of("topic", topic, "records", records));
  }

  /** Returns the committed records that the topic has now, by partition and offset. */
  public List<KaasRecord> records(String topic) {
    return list("records", Map.of("topic", topic), KaasRecord[].class);
  }

  /** Waits until the topic has at least so many committed records, and returns all. */
  public List<KaasRecord> records(String topic, int count) {
    return list("records", Map.of("topic", topic, "count", count), KaasRecord[].class);
  }

  public List<KaasRecord> records(String topic, int count, Duration timeout) {
    var params = Map.of("topic", topic, "count", count, "timeoutMs", timeout);
    return list("records", params, KaasRecord[].class);
  }

  /** Returns when a record that is sent next will be read. */
  public List<Assignment> waitForAssignment() {
    return waitForAssignment(Map.of());
  }

  public List<Assignment> waitForAssignment(String group) {
    return waitForAssignment(Map.of("group", group));
  }

  /** Takes {@code group}, {@code topic}, {@code members} and {@code timeoutMs}. */
  public List<Assignment> waitForAssignment(Map<String, ?> options) {
    return list("waitForAssignment", options, Assignment[].class);
  }

  /** Returns when each group with members has committed everything, and no transaction is open. */
  public void waitUntilIdle() {
    call("waitUntilIdle", Map.of());
  }

  public void waitUntilIdle(Duration timeout) {
    call("waitUntilIdle", Map.of("timeoutMs", timeout));
  }

  /**
   * Makes requests go wrong. Select them with {@code api}, {@code topic}, {@code partition}, {@code
   * group}, {@code clientId}, {@code broker}, {@code nth} and {@code times}. The effect is {@code
   * error}, {@code applied}, {@code delayMs}, {@code loseResponse}, {@code evict} or {@code
   * status}. A rule that never fires fails its test.
   */
  public void addFault(Map<String, ?> fault) {
    call("addFault", fault);
  }

  public void clearFaults() {
    call("clearFaults", Map.of());
  }

  /** Throws if a rule or a hold has never fired, and then forgets those. */
  public void checkFaults() {
    call("checkFaults", Map.of());
  }

  /** Takes {@code topic} and {@code error}, which is {@code NOT_ENOUGH_REPLICAS} by default. */
  public void refuseWrites(Map<String, ?> options) {
    call("refuseWrites", options);
  }

  /** Ends all faults of {@code Produce}. */
  public void acceptWrites() {
    call("acceptWrites", Map.of());
  }

  /**
   * Stops a request before it has any effect, until {@link #release}. Takes the selectors of {@link
   * #addFault}, and returns a number that names the hold.
   */
  public int hold(Map<String, ?> selectors) {
    return call("hold", selectors).getAsInt();
  }

  /** Returns when each hold has stopped a request. */
  public void waitForHold() {
    call("waitForHold", Map.of());
  }

  public void waitForHold(int hold) {
    call("waitForHold", Map.of("hold", hold));
  }

  public void waitForHold(int hold, Duration timeout) {
    call("waitForHold", Map.of("hold", hold, "timeoutMs", timeout));
  }

  /** Ends all holds, and lets their requests go on. */
  public void release() {
    call("release", Map.of());
  }

  public void release(int hold) {
    call("release", Map.of("hold", hold));
  }

  /** Removes the group's only member, and returns its member ID. */
  public String evict(String group) {
    return call("evict", Map.of("group", group)).getAsString();
  }

  /** Removes the member with this member ID or client ID, and returns its member ID. */
  public String evict(String group, String member) {
    return call("evict", Map.of("group", group, "member", member)).getAsString();
  }

  /**
   * Runs the body once, and then again with a failure at each of the service's writes, commits and
   * ends of transactions. The cluster is cleared before each run. The body should send its input
   * with {@code produce}, and reset the service's own state.
   *
   * @throws AssertionError with the rule under which the body has failed, ready to paste
   */
  public void eachFailure(Executable body) {
    call("beginSearch", Map.of());
    do {
      try {
        body.execute();
      } catch (Throwable failure) {
        var report = call("endSearch", Map.of("language", "java")).getAsString();
        throw new AssertionError(report, failure);
      }
    } while (!call("nextFailure", Map.of()).isJsonNull());
  }

  public void dropConnections() {
    call("dropConnections", Map.of());
  }

  /** Returns the leader's node id, and waits for a failover. */
  public int leaderOf(String topic, int partition) {
    return call("leaderOf", Map.of("topic", topic, "partition", partition)).getAsInt();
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
    call("advanceClock", Map.of("ms", by));
  }

  /** Copies the data into a folder that stays. Returns the command that opens it in the console. */
  public String keep() {
    return call("keep", Map.of()).getAsJsonObject().get("command").getAsString();
  }

  public String logs() {
    return call("logs", Map.of()).getAsString();
  }

  @Override
  public void beforeEach(ExtensionContext test) throws InterruptedException {
    turn.lockInterruptibly();
  }

  @Override
  public void afterEach(ExtensionContext test) {
    endTest(test, resetsAfterEach ? this::reset : this::clear);
  }

  @Override
  public void preDestroyTestInstance(ExtensionContext test) {
    TestInstancePreDestroyCallback.preDestroyTestInstances(test, instance -> {
      var fields = AnnotationSupport.findAnnotatedFieldValues(instance, RegisterExtension.class);
      if (fields.contains(this)) {
        close();
      }
    });
  }

  void endTest(ExtensionContext test, Runnable cleanUp) {
    // JUnit skips beforeEach if another extension fails first. The turn may then be another test's.
    if (!turn.isHeldByCurrentThread()) {
      return;
    }
    try {
      if (!closed.get()) {
        if (test.getExecutionException().isPresent() && System.getenv("KAAS_TEST_KEEP") != null) {
          System.err.println("kaas has kept the data. To look at it, run: " + keep());
        }
        cleanUp.run();
      }
    } finally {
      turn.unlock();
    }
  }

  private <T> List<T> list(String method, Map<String, ?> params, Class<T[]> type) {
    return List.of(Json.GSON.fromJson(call(method, params), type));
  }

  private JsonElement call(String method, Map<String, ?> params) {
    if (closed.get()) {
      throw new IllegalStateException("kaas: the cluster is closed. One that tests share belongs"
          + " in a static field, since an instance field's ends with its test");
    }
    return process.call(cluster, method, params);
  }
}
