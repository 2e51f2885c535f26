package kaas;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Comparator;
import java.util.List;
import java.util.zip.ZipInputStream;

/**
 * Unpacks the archives on the class path, which hold the broker and Deno, into the user's cache.
 *
 * <p>A folder there is named after its version and content, and appears by one rename. So it is
 * complete if it exists, and JVMs that start together need no lock.
 */
final class Archives {
  private Archives() {}

  static boolean has(String name) {
    return Archives.class.getResource("archives/" + name + ".zip") != null;
  }

  /** Returns the folder with the archive's files. The cache is null if the user has none. */
  static Path unpack(String name, Path cache) throws IOException {
    if (cache == null) {
      return unpackForThisJvm(name);
    }
    Path folder;
    try (var id = open(name + ".id")) {
      folder = cache.resolve(new String(id.readAllBytes(), UTF_8).strip());
    }
    if (Files.isDirectory(folder)) {
      return folder;
    }
    Path stage;
    try {
      stage = Files.createTempDirectory(Files.createDirectories(cache), "unpacking-");
    } catch (IOException notWritable) {
      return unpackForThisJvm(name);
    }
    try {
      extract(name, stage);
      Files.move(stage, folder, StandardCopyOption.ATOMIC_MOVE);
    } catch (IOException error) {
      for (var path : tree(stage).stream().sorted(Comparator.reverseOrder()).toList()) {
        Files.delete(path);
      }
      // If the folder is there now, another JVM was faster.
      if (!Files.isDirectory(folder)) {
        throw error;
      }
    }
    return folder;
  }

  /** For a user without a home, as in many containers. Only its owner can enter the folder. */
  private static Path unpackForThisJvm(String name) throws IOException {
    var folder = Files.createTempDirectory("kaas-" + name + "-");
    try {
      extract(name, folder);
    } finally {
      tree(folder).forEach(path -> path.toFile().deleteOnExit());
    }
    return folder;
  }

  private static void extract(String name, Path folder) throws IOException {
    try (var zip = new ZipInputStream(open(name + ".zip"))) {
      for (var entry = zip.getNextEntry(); entry != null; entry = zip.getNextEntry()) {
        if (!entry.isDirectory()) {
          var file = folder.resolve(entry.getName());
          Files.createDirectories(file.getParent());
          Files.copy(zip, file);
          // Java's zip files have no modes.
          file.toFile().setExecutable(entry.getName().equals("deno"));
        }
      }
    }
  }

  private static InputStream open(String resource) throws IOException {
    var stream = Archives.class.getResourceAsStream("archives/" + resource);
    if (stream == null) {
      throw new IOException("the class path lacks kaas/archives/" + resource);
    }
    return stream;
  }

  /** Lists each folder before its files. */
  private static List<Path> tree(Path folder) throws IOException {
    try (var paths = Files.walk(folder)) {
      return paths.toList();
    }
  }
}
