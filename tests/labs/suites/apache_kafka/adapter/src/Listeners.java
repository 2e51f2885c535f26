package kaas.adapter;

import java.net.InetAddress;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import javax.security.auth.login.Configuration;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import scala.jdk.javaapi.CollectionConverters;

/** Gives a broker the test's listeners on free ports, and a listener for the adapter if none of these will do. */
final class Listeners {
    private static final String PRINCIPAL_BUILDER = "principal.builder.class";
    private static final String ADAPTER = "ADAPTER";

    /** The port to which the test's clients connect, by the listener's name. */
    final Map<String, Integer> ports = new HashMap<>();
    /** The ports that a {@link LoginProxy} must serve, and where each leads. */
    final Map<Integer, Connection.Endpoint> proxied = new HashMap<>();
    /** Where the adapter is a super user. */
    final Connection.Endpoint forAdapter;

    private final Properties settings;
    private final List<String> bound = new ArrayList<>();
    private final List<String> advertised = new ArrayList<>();
    private final List<String> protocols = new ArrayList<>();

    /** Adds the settings of the listeners to `settings`. */
    Listeners(KafkaConfig config, Properties settings) throws Exception {
        this.settings = settings;
        var listeners = CollectionConverters.asJava(config.dataPlaneListeners());
        String defaultBuilder = (String) settings.remove(PRINCIPAL_BUILDER);
        for (var listener : listeners) addListenerOfTest(listener, defaultBuilder);

        var plaintext = listeners.stream()
            .filter(listener -> listener.securityProtocol() == SecurityProtocol.PLAINTEXT)
            .findAny();
        boolean hasAuthorizer = !settings.getProperty("authorizer.class.name", "").isEmpty();
        forAdapter = plaintext.isPresent() && proxied.isEmpty() && !hasAuthorizer
            ? new Connection.Endpoint(ports.get(plaintext.get().listener()), null)
            : addListenerOfAdapter();
        settings.put("listeners", String.join(",", bound));
        settings.put("advertised.listeners", String.join(",", advertised));
        settings.put("listener.security.protocol.map", String.join(",", protocols));
    }

    private void addListenerOfTest(Endpoint listener, String defaultBuilder) throws Exception {
        String name = listener.listener();
        int port = listener.port() == 0 ? Ports.next() : listener.port();
        ports.put(name, port);
        String ownBuilder = (String) settings.remove(prefixOf(name) + PRINCIPAL_BUILDER);
        String builder = ownBuilder != null ? ownBuilder : defaultBuilder;
        var protocol = listener.securityProtocol();
        if (builder == null || Settings.isBuiltIn(builder)) {
            add(name, protocol, port, port);
            if (protocol.name.startsWith("SASL")) addUsersOfJaasFile(name);
        } else {
            var behindProxy = new Connection.Endpoint(Ports.next(), userOf(builder, listener));
            proxied.put(port, behindProxy);
            addWithUser(name, behindProxy, port);
        }
    }

    private Connection.Endpoint addListenerOfAdapter() {
        var endpoint = new Connection.Endpoint(Ports.next(), "adapter");
        addWithUser(ADAPTER, endpoint, endpoint.port());
        settings.merge("super.users", "User:" + endpoint.user(), (others, own) -> others + ";" + own);
        if (!proxied.isEmpty()) {
            // A proxy would log the other brokers in as a user of the test.
            settings.remove("security.inter.broker.protocol");
            settings.put("inter.broker.listener.name", ADAPTER);
        }
        return endpoint;
    }

    private void add(String name, SecurityProtocol protocol, int boundPort, int advertisedPort) {
        bound.add(name + "://localhost:" + boundPort);
        advertised.add(name + "://localhost:" + advertisedPort);
        protocols.add(name + ":" + protocol.name);
    }

    private void addWithUser(String name, Connection.Endpoint endpoint, int advertisedPort) {
        add(name, SecurityProtocol.SASL_PLAINTEXT, endpoint.port(), advertisedPort);
        settings.put(prefixOf(name) + "sasl.enabled.mechanisms", "PLAIN");
        addUsers(name, Map.of("user_" + endpoint.user(), Connection.PASSWORD));
    }

    /** The tests give the broker its users for PLAIN through the JAAS configuration of the JVM. */
    private void addUsersOfJaasFile(String listener) {
        var jaas = Configuration.getConfiguration();
        var entries = jaas.getAppConfigurationEntry(listener.toLowerCase() + ".KafkaServer");
        if (entries == null) entries = jaas.getAppConfigurationEntry("KafkaServer");
        if (entries == null) return;
        boolean hasKeysForTokens = settings.stringPropertyNames().stream().anyMatch(name -> name.contains(".jwks."));
        for (var entry : entries) {
            String module = entry.getLoginModuleName();
            if (module.endsWith(".PlainLoginModule")) addUsers(listener, entry.getOptions());
            if (module.endsWith(".OAuthBearerLoginModule") && !hasKeysForTokens) {
                throw NotApplicable.missingFeature("unsigned OAuth tokens");
            }
        }
    }

    private void addUsers(String listener, Map<String, ?> jaasOptions) {
        String users = jaasOptions.entrySet().stream()
            .filter(option -> option.getKey().startsWith("user_"))
            .map(option -> option.getKey() + "=\"" + option.getValue() + "\"")
            .collect(Collectors.joining(" "));
        String entry = "org.apache.kafka.common.security.plain.PlainLoginModule required " + users + ";";
        settings.putIfAbsent(prefixOf(listener) + "plain.sasl.jaas.config", entry);
    }

    /** Asks the test's plug-in what it calls the clients of a plaintext listener. */
    private static String userOf(String builderClass, Endpoint listener) throws ReflectiveOperationException {
        if (listener.securityProtocol() != SecurityProtocol.PLAINTEXT) throw Settings.plugIn(PRINCIPAL_BUILDER);
        var builder = (KafkaPrincipalBuilder) Class.forName(builderClass).getConstructor().newInstance();
        var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), listener.listener());
        var principal = builder.build(context);
        if (!principal.getPrincipalType().equals("User")) throw Settings.plugIn(PRINCIPAL_BUILDER);
        return principal.getName();
    }

    private static String prefixOf(String listener) {
        return "listener.name." + listener.toLowerCase() + ".";
    }
}
