package kaas.tests;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's tools one after the other, to save a start of the JVM for each. Reads lines of JSON with a main class
 * and its arguments, and answers each with the exit code and the output.
 */
public final class Tools {
  private static final ByteArrayOutputStream stdout = new ByteArrayOutputStream();
  private static final ByteArrayOutputStream stderr = new ByteArrayOutputStream();
  private static Map<String, Object> answer;

  public static void main(String[] args) throws Exception {
    BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    PrintStream answers = new PrintStream(System.out, true, UTF_8);
    System.setIn(InputStream.nullInputStream());
    System.setOut(new PrintStream(stdout, true, UTF_8));
    System.setErr(new PrintStream(stderr, true, UTF_8));
    Exit.setExitProcedure((code, message) -> {
      finish(code);
      throw new Error("the tool has exited");
    });
    for (String line; (line = requests.readLine()) != null; ) {
      List<?> words = (List<?>) Json.parse(line);
      run((String) words.get(0), words.subList(1, words.size()).toArray(new String[0]));
      answers.println(Json.write(answer));
    }
    Runtime.getRuntime().halt(0);
  }

  private static void run(String mainClass, String[] args) {
    answer = null;
    stdout.reset();
    stderr.reset();
    try {
      Class.forName(mainClass).getMethod("main", String[].class).invoke(null, (Object) args);
      finish(0);
    } catch (ReflectiveOperationException | LinkageError thrown) {
      (thrown instanceof InvocationTargetException ? thrown.getCause() : thrown).printStackTrace();
      finish(1);
    }
  }

  /** The first exit counts: a process of its own would have run no code after it. */
  private static void finish(int code) {
    if (answer == null) answer = Map.of("code", code, "stdout", stdout.toString(UTF_8), "stderr", stderr.toString(UTF_8));
  }
}
