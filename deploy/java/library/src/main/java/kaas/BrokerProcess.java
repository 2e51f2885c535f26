package kaas;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Map;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The process that serves all clusters of this JVM, and ends with it. Any thread may call it at any
 * time, since answers are matched by their ids.
 */
final class BrokerProcess {
  private static BrokerProcess shared;

  private final Process process;
  private final AtomicLong ids = new AtomicLong();
  private final Map<Long, BlockingQueue<JsonObject>> waiting = new ConcurrentHashMap<>();
  /** The answer to every call, once the process has ended. */
  private volatile JsonObject lastAnswer;

  private BrokerProcess(Process process) {
    this.process = process;
    var reader = new Thread(this::readAnswers, "kaas-answers");
    reader.setDaemon(true);
    reader.start();
  }

  static synchronized BrokerProcess shared() {
    if (shared == null || shared.hasEnded()) {
      try {
        shared = new BrokerProcess(Launcher.launch());
      } catch (IOException error) {
        throw new UncheckedIOException("kaas cannot start: " + error.getMessage(), error);
      }
    }
    return shared;
  }

  boolean hasEnded() {
    return lastAnswer != null;
  }

  /** Returns the call's result, or throws its error. */
  JsonElement call(long cluster, String method, Map<String, ?> params) {
    long id = ids.incrementAndGet();
    var line = Json.GSON.toJson(
        Map.of("id", id, "cluster", cluster, "method", method, "params", params));
    var answers = new ArrayBlockingQueue<JsonObject>(1);
    waiting.put(id, answers);
    try {
      send(line);
      var answer = hasEnded() ? lastAnswer : answers.take();
      if (answer.has("error")) {
        throw new IllegalStateException("kaas: " + answer.get("error").getAsString());
      }
      return answer.get("result");
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException("kaas: " + method + " was interrupted", interrupted);
    } finally {
      waiting.remove(id);
    }
  }

  private synchronized void send(String line) {
    try {
      var calls = process.outputWriter(UTF_8);
      calls.write(line + "\n");
      calls.flush();
    } catch (IOException error) {
      // The reader then sees the end, and answers this call.
      process.destroy();
    }
  }

  private void readAnswers() {
    var reason = "the process has ended";
    try (var lines = process.inputReader(UTF_8)) {
      for (var line = lines.readLine(); line != null; line = lines.readLine()) {
        var answer = JsonParser.parseString(line).getAsJsonObject();
        var caller = waiting.get(answer.get("id").getAsLong());
        if (caller != null) {
          caller.offer(answer);
        }
      }
    } catch (IOException | RuntimeException error) {
      reason = "cannot read the answers of the process: " + error;
      process.destroy();
    }
    var answer = new JsonObject();
    answer.addProperty("error", reason);
    lastAnswer = answer;
    waiting.values().forEach(caller -> caller.offer(answer));
  }
}
