package kaas.adapter;

import java.io.File;
import java.io.IOException;
import java.lang.annotation.Annotation;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.regex.Pattern;
import kafka.server.QuorumTestHarness;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.platform.commons.annotation.Testable;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;

/**
 * Lists the tests that start a broker, with a line for each part that can run by itself: the suite, a tab, the class,
 * a tab, and the method. The method is empty if the methods of the class share a cluster.
 */
public final class Catalog {
    private static final Map<String, String> SUITE_BY_ARTIFACT = Map.of(
        "kafka-clients-integration-tests", "clients",
        "kafka-tools", "tools",
        "kafka_2.13", "core",
        "kafka-server", "core",
        "kafka-storage", "core",
        "kafka-streams-integration-tests", "streams",
        "connect-runtime", "connect",
        "connect-mirror", "mirrormaker");
    private static final Pattern TEST_JAR = Pattern.compile("(.*)-[\\d.]+-test\\.jar");
    private static final Pattern CLUSTER_CLASS =
        Pattern.compile("/(EmbeddedKafkaCluster|EmbeddedConnect\\w*|KafkaClusterTestKit)\\b");

    /** Takes the folder of the jars, and the file to write. */
    public static void main(String[] args) throws Exception {
        var lines = new TreeSet<String>();
        for (File jar : new File(args[0]).listFiles()) {
            var name = TEST_JAR.matcher(jar.getName());
            String suite = name.matches() ? SUITE_BY_ARTIFACT.get(name.group(1)) : null;
            if (suite == null) continue;
            for (Class<?> type : classesIn(jar)) {
                for (String method : partsOf(type)) lines.add(String.join("\t", suite, type.getName(), method));
            }
        }
        Files.write(Path.of(args[1]), lines);
    }

    private static List<Class<?>> classesIn(File file) throws IOException, ClassNotFoundException {
        var classes = new ArrayList<Class<?>>();
        try (var jar = new JarFile(file)) {
            for (String entry : jar.stream().map(JarEntry::getName).toList()) {
                if (!entry.matches(".*Test(\\$[A-Z]\\w*)*\\.class")) continue;
                String name = entry.replace(".class", "").replace('/', '.');
                Class<?> type = Class.forName(name, false, Catalog.class.getClassLoader());
                if (!Modifier.isAbstract(type.getModifiers())) classes.add(type);
            }
        }
        return classes;
    }

    private static List<String> partsOf(Class<?> type) throws IOException {
        boolean usesHarness = QuorumTestHarness.class.isAssignableFrom(type);
        boolean startsCluster = mentions(type, CLUSTER_CLASS);
        if (!usesHarness && !startsCluster && !mentions(type, Pattern.compile("/ClusterTe"))) return List.of();
        var tests = methodsWith(type, Testable.class);
        if (tests.isEmpty()) return List.of();
        boolean sharesState =
            !methodsWith(type, BeforeAll.class).isEmpty() || !methodsWith(type, AfterAll.class).isEmpty();
        if (startsCluster && !usesHarness && sharesState) return List.of("");
        boolean hasClusterTests = tests.stream().anyMatch(Catalog::isClusterTest);
        return tests.stream().filter(test -> !hasClusterTests || isClusterTest(test)).map(Method::getName).toList();
    }

    private static List<Method> methodsWith(Class<?> type, Class<? extends Annotation> annotation) {
        return AnnotationSupport.findAnnotatedMethods(type, annotation, HierarchyTraversalMode.TOP_DOWN);
    }

    private static boolean isClusterTest(Method method) {
        return Arrays.stream(method.getAnnotations())
            .anyMatch(annotation -> annotation.annotationType().getSimpleName().startsWith("ClusterTe"));
    }

    /** Whether the class file of a class, or of one of its superclasses, names a matching class. */
    private static boolean mentions(Class<?> type, Pattern pattern) throws IOException {
        if (type == Object.class || type == null) return false;
        try (var file = type.getResourceAsStream("/" + type.getName().replace('.', '/') + ".class")) {
            if (pattern.matcher(new String(file.readAllBytes(), StandardCharsets.ISO_8859_1)).find()) return true;
        }
        return mentions(type.getSuperclass(), pattern);
    }
}
