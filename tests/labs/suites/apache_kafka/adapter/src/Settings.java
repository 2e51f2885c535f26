package kaas.adapter;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.types.Password;

/** The server.properties of a kaas process: the test's own settings, except for addresses, folders and the quorum. */
final class Settings {
    private static final String NOT_PASSED_ON = String.join("|",
        "(advertised\\.)?listeners", "listener\\.security\\.protocol\\.map", "log\\.dirs?", "(node|broker)\\.id",
        "metadata\\..*", "process\\.roles", "controller\\.(quorum|listener)\\..*", "listener\\.name\\.controller\\..*",
        "sasl\\.mechanism\\.controller\\.protocol", "server\\.max\\.startup\\.time\\.ms", "unstable\\..*",
        // Tests set this as low as 300 ms to speed up a failover. kaas also gives its volume only that long to respond.
        "broker\\.session\\.timeout\\.ms");
    private static final String NAMES_CLASSES = ".*\\.(class|class\\.name|reporters|assignors)";
    private static final String BUILT_IN_CLASSES =
        "StandardAuthorizer|JmxReporter|DefaultKafkaPrincipalBuilder|OAuthBearer(Validator|Login)CallbackHandler";

    final Listeners listeners;
    private final Properties values = new Properties();

    Settings(Cluster cluster, KafkaConfig config) throws Exception {
        // kaas has no separate controller, so a broker also takes the settings that only the controller has.
        for (var source : List.of(cluster.controller.config(), config)) {
            source.originals().forEach((name, value) -> {
                if (value != null && !name.matches(NOT_PASSED_ON)) values.put(name, textOf(value));
            });
        }
        values.put("node.id", String.valueOf(config.nodeId()));
        values.put("cluster.id", cluster.id);
        values.put("log.dirs", String.join(",", cluster.dataFolders));
        listeners = new Listeners(config, values);
        for (String name : values.stringPropertyNames()) {
            if (name.matches(NAMES_CLASSES) && !isBuiltIn(values.getProperty(name))) throw plugIn(name);
            if (name.matches("listener\\.name\\.\\w+\\.max\\.connection.*")) {
                throw NotApplicable.missingFeature("connection limits for each listener");
            }
        }
    }

    void write(Path file) throws IOException {
        try (var writer = Files.newBufferedWriter(file)) {
            values.store(writer, null);
        }
    }

    /** Whether a setting's value is a short name, or a class that kaas knows by its name. */
    static boolean isBuiltIn(String value) {
        return value.matches("[^.]*|.*\\.(" + BUILT_IN_CLASSES + ")");
    }

    static NotApplicable plugIn(String setting) {
        return NotApplicable.missingFeature("a Java plug-in: " + setting);
    }

    private static String textOf(Object value) {
        if (value instanceof Password password) return password.value();
        if (value instanceof Class<?> type) return type.getName();
        if (value instanceof Collection<?> list) {
            return list.stream().map(Settings::textOf).collect(Collectors.joining(","));
        }
        return value.toString();
    }
}
