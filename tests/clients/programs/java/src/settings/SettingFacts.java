import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.BiConsumer;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints tests/golden/kafka_settings.tsv, which tests/support/clients/setting_facts.ts describes. */
public final class SettingFacts {
    private static final List<Long> USUAL_VALUES = List.of(-2L, -1L, 0L, 1L, 10L, 100L, (long) Integer.MAX_VALUE);
    private static final List<String> NUMERIC_TYPES = List.of("short", "int", "long", "double");

    public static void main(String[] args) {
        var broker = brokerWith("node.id", "1");
        print("topic", LogConfig.configKeys(), (name, value) -> LogConfig.validate(Map.of(name, value)));
        print("broker", KafkaConfig.configDef().configKeys(), SettingFacts::brokerWith);
        print("group", GroupConfig.CONFIG_DEF.configKeys(), (name, value) ->
            GroupConfig.validate(Map.of(name, value), broker.groupCoordinatorConfig(), broker.shareGroupConfig()));
    }

    private static KafkaConfig brokerWith(String name, String value) {
        var properties = new Properties();
        properties.putAll(Map.of("process.roles", "broker", "controller.listener.names", "CONTROLLER",
            "controller.quorum.bootstrap.servers", "localhost:9093", "node.id", "1"));
        if (name.equals("broker.id")) properties.remove("node.id");
        properties.put(name, value);
        return KafkaConfig.fromProps(properties, false);
    }

    /** @param validate throws if Kafka refuses this value for the setting of this name */
    private static void print(String scope, Map<String, ConfigDef.ConfigKey> keys, BiConsumer<String, String> validate) {
        for (var key : new TreeMap<>(keys).values()) {
            String type = key.type.name().toLowerCase();
            var accepted = new ArrayList<Long>();
            var refused = new ArrayList<Long>();
            for (long value : NUMERIC_TYPES.contains(type) ? valuesFor(key) : List.<Long>of()) {
                String text = String.valueOf(value);
                if (succeeds(() -> validate.accept(key.name, text))) accepted.add(value);
                if (!succeeds(() -> checkDefinition(key, text))) refused.add(value);
            }
            String visibility = key.internalConfig ? "internal" : "public";
            String defaultValue = key.hasDefault() ? textOf(key.defaultValue) : "<none>";
            var fields = List.of(scope, key.name, visibility, type, defaultValue, textOf(accepted), textOf(refused));
            System.out.println(String.join("\t", fields).stripTrailing());
        }
    }

    private static void checkDefinition(ConfigDef.ConfigKey key, String text) {
        Object value = ConfigDef.parseType(key.name, text, key.type);
        if (key.validator != null) key.validator.ensureValid(key.name, value);
    }

    private static boolean succeeds(Runnable check) {
        try {
            check.run();
            return true;
        } catch (RuntimeException refusal) {
            return false;
        }
    }

    /** Returns the usual values, and those on both sides of each bound that the definition names. */
    private static Collection<Long> valuesFor(ConfigDef.ConfigKey key) {
        var values = new TreeSet<>(USUAL_VALUES);
        Pattern.compile("-?\\d{1,18}\\b").matcher(String.valueOf(key.validator).replaceAll("@.*|\\$.*", "")).results()
            .map(match -> Long.parseLong(match.group()))
            .forEach(bound -> values.addAll(List.of(bound - 1, bound, bound + 1)));
        return values;
    }

    private static String textOf(Object value) {
        if (value instanceof Class<?> type) return type.getName();
        if (value instanceof List<?> list) return list.stream().map(String::valueOf).collect(Collectors.joining(","));
        return String.valueOf(value);
    }
}
