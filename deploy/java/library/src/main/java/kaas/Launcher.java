package kaas;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/** Starts {@code kaas test-broker} from the bundle and the Deno on the class path. */
final class Launcher {
  private static final String SYSTEM = System.getProperty("os.name").toLowerCase(Locale.ROOT);
  private static final boolean WINDOWS = SYSTEM.startsWith("windows");
  private static final boolean MACOS = SYSTEM.startsWith("mac");

  private Launcher() {}

  static Process launch() throws IOException {
    var runtime = "deno-" + platform();
    if (!Archives.has(runtime)) {
      throw new IOException("the class path lacks the artifact kaas:kaas-" + runtime
          + ". There is one for Linux, macOS and Windows, each on x64 and arm64");
    }
    var cache = cache();
    var deno = Archives.unpack(runtime, cache).resolve(WINDOWS ? "deno.exe" : "deno");
    var broker = Archives.unpack("broker", cache);
    var program = broker.resolve("main.js").toString();
    var command = new ArrayList<>(List.of(deno.toString(), "run"));
    command.addAll(Files.readAllLines(broker.resolve("deno_flags.txt")));
    command.addAll(List.of(program, "test-broker"));
    var builder = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT);
    // These are meant for the caller's own JavaScript.
    List.of("NODE_OPTIONS", "NODE_CHANNEL_FD", "DENO_COVERAGE_DIR")
        .forEach(builder.environment()::remove);
    builder.environment().put("DENO_NO_UPDATE_CHECK", "1");
    if (cache == null) {
      // Deno does not start without a path for its own cache, but does if it cannot write there.
      builder.environment().putIfAbsent("DENO_DIR", program);
    }
    try {
      return builder.start();
    } catch (IOException error) {
      // Without glibc, the system only says that the file does not exist.
      var needs = WINDOWS || MACOS ? "" : ". Deno needs glibc, which Alpine lacks";
      throw new IOException(error.getMessage() + needs
          + ". If programs may not run from that folder, name another in XDG_CACHE_HOME", error);
    }
  }

  private static String platform() {
    var arch = System.getProperty("os.arch");
    return (WINDOWS ? "windows" : MACOS ? "macos" : SYSTEM) + "-" + switch (arch) {
      case "amd64", "x86_64" -> "x64";
      case "aarch64" -> "arm64";
      default -> arch;
    };
  }

  /** Returns null if the user has no home, for which Java reports a question mark. */
  private static Path cache() {
    var home = System.getProperty("user.home");
    var usual = WINDOWS ? "/AppData/Local" : MACOS ? "/Library/Caches" : "/.cache";
    for (var folder : new String[] {System.getenv("XDG_CACHE_HOME"), home + usual}) {
      if (folder != null && new File(folder).isAbsolute()) {
        return Path.of(folder, "kaas");
      }
    }
    return null;
  }
}
