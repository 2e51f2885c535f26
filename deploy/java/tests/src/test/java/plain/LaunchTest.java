package plain;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import kaas.Kaas;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The artifact brings its broker. The JVMs that these tests start have no PATH. */
class LaunchTest {
  @TempDir Path folder;

  @Test
  void jvmsThatStartTogetherUnpackOneCopy() throws Exception {
    var jvms = List.of(jvm(Twice.class, folder), jvm(Twice.class, folder));
    for (var jvm : jvms) {
      assertThat(output(jvm)).isEqualTo("2 clusters in 1 process");
    }
    assertThat(folder.resolve(".cache/kaas").toFile().list()).satisfiesExactlyInAnyOrder(
        name -> assertThat(name).startsWith("broker-"),
        name -> assertThat(name).startsWith("deno-"));
  }

  @Test
  void userWithoutHomeLeavesNothingBehind() throws Exception {
    assertThat(output(jvm(Twice.class, "?"))).isEqualTo("2 clusters in 1 process");
    assertThat(folder).isEmptyDirectory();
  }

  @Test
  void endOfTheProcessFailsItsCallsAndTheNextStartHasAnother() throws Exception {
    assertThat(output(jvm(Killed.class, folder))).isEqualTo("1");
  }

  static class Twice {
    public static void main(String[] args) {
      try (var first = Kaas.start(); var second = Kaas.start()) {
        System.out.printf("%d clusters in %d process",
            List.of(first.bootstrap(), second.bootstrap()).stream().distinct().count(),
            ProcessHandle.current().children().count());
      }
    }
  }

  static class Killed {
    public static void main(String[] args) {
      try (var kaas = Kaas.start(Map.of("topics", List.of("orders")))) {
        var waiting = CompletableFuture.runAsync(() -> kaas.records("orders", 1));
        ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly);
        assertThatThrownBy(waiting::join).hasMessageContaining("kaas: ");
        assertThatThrownBy(kaas::logs).hasMessageContaining("kaas: ");
      }
      try (var kaas = Kaas.start()) {
        System.out.print(kaas.brokers().size());
      }
    }
  }

  private Process jvm(Class<?> main, Object home) throws IOException {
    var builder = new ProcessBuilder(System.getProperty("java.home") + "/bin/java",
        "-XX:TieredStopAtLevel=1", "-Duser.home=" + home, "-Djava.io.tmpdir=" + folder,
        "-cp", System.getProperty("java.class.path"), main.getName());
    builder.environment().clear();
    builder.environment().put("NODE_OPTIONS", "--require=./missing.js");
    builder.environment().put("HOME", home.toString());
    builder.environment().put("TMPDIR", folder.toString());
    return builder.directory(folder.toFile()).redirectErrorStream(true).start();
  }

  private static String output(Process jvm) throws Exception {
    var output = new String(jvm.getInputStream().readAllBytes());
    assertThat(jvm.waitFor()).as(output).isZero();
    return output;
  }
}
