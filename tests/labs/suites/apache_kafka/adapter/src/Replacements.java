package kaas.adapter;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import kafka.integration.KafkaServerTestHarness;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.internals.Topic;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.Readable;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.KafkaClusterTestKit;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.connect.runtime.isolation.PluginDiscoveryMode;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.storage.Formatter;
import org.junit.platform.engine.FilterResult;
import scala.Option;

/** Every method of Kafka that the adapter replaces, and what runs in its place. */
public final class Replacements {
    /** Whether Kafka's own brokers stay in place, to see whether a test also fails with them. */
    static final boolean WITH_KAFKA = Boolean.getBoolean("kaas.withKafka");

    /** A call of a replaced method. `self` is null for a static method. */
    record Call(Object self, String method, Object[] args) {
        @SuppressWarnings("unchecked")
        <T> T arg(int index) {
            return (T) args[index];
        }
    }

    interface Replacement {
        /** Returns the method's result, or {@link #ORIGINAL} to run Kafka's method. */
        Object run(Call call) throws Exception;
    }

    /** By the name of the class, and then by the name of the method. {@link #ANY_METHOD} is for all others. */
    static final Map<String, Map<String, Replacement>> BY_CLASS = new HashMap<>();
    static final String ANY_METHOD = "*";

    private static final Object ORIGINAL = new Object();
    private static final String KIT = "org.apache.kafka.common.test.";
    /** The strings of three or more words that clients have read from responses. */
    private static final Set<Object> SENTENCES = ConcurrentHashMap.newKeySet();
    private static boolean isListingInvocations;

    static {
        replaceForAnyBroker();
        if (!WITH_KAFKA) {
            replaceBroker();
            replaceController();
            replaceJavaHelpers();
            replaceScalaHelpers();
            skipChecks();
        }
    }

    /** The rewritten methods call this. Returns the result as the only element, or null to run Kafka's method. */
    public static Object[] call(String type, Object self, String method, Object[] args) throws Exception {
        var methods = BY_CLASS.getOrDefault(type, Map.of());
        var replacement = methods.getOrDefault(method, methods.getOrDefault(ANY_METHOD, call -> ORIGINAL));
        Object result = replacement.run(new Call(self, method, args));
        return result == ORIGINAL ? null : new Object[] {result};
    }

    private static void replaceForAnyBroker() {
        // Kafka runs most tests with separate controllers, and again with combined ones. For kaas these are the same.
        replace(KIT + "api.ClusterConfig", "clusterTypes", Replacements::oneClusterType);
        replace(KIT + "junit.ClusterTestExtensions", "processClusterTestInternal", Replacements::firstInvocation);
        // This filter would leave out the tests that Kafka marks as flaky.
        replace(KIT + "junit.KafkaPostDiscoveryFilter", "apply", call -> FilterResult.included(null));
        // TestRunner asks for a new JVM if a test has left threads behind.
        replace("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads", call -> null);
        replace("kafka.api.SaslSetup", "initializeKerberos", call -> {
            throw NotApplicable.missingFeature("Kerberos");
        });
        // This test of the client connects to a private address, which may be that of another machine.
        replace("kafka.api.PlaintextAdminIntegrationTest", "testAdminClientHandlingBadIPWithoutTimeout",
            call -> perform(() -> RunningTest.excuse("skipped", "it connects to an address outside the machine")));
        // By default, each worker of Connect also scans all classes, and takes many seconds to find the same plug-ins.
        replace("org.apache.kafka.connect.runtime.WorkerConfig", "pluginDiscovery",
            call -> PluginDiscoveryMode.SERVICE_LOAD);
    }

    private static void replaceBroker() {
        replace("kafka.server.BrokerServer", ANY_METHOD, call -> {
            var broker = Cluster.brokerOf((BrokerServer) call.self());
            return switch (call.method()) {
                case "startup" -> perform(broker::start);
                case "shutdown" -> {
                    boolean hasNoTime = Arrays.asList(call.args()).contains(Duration.ZERO);
                    yield perform(hasNoTime ? broker::kill : broker::stop);
                }
                case "awaitShutdown" -> perform(() -> Cluster.await("the exit of a broker", () -> !broker.isRunning()));
                case "isShutdown" -> !broker.isRunning();
                case "brokerState" -> broker.isRunning() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
                case "boundPort" -> broker.port(call.<ListenerName>arg(0).value());
                case "socketServer" -> Fakes.socketServer(broker);
                case "lifecycleManager" -> Fakes.lifecycleManager();
                case "tokenCache" -> Fakes.tokenCache(broker);
                case "metadataCache" -> Fakes.metadataCache(broker);
                case "dataPlaneRequestProcessor" -> Fakes.apis(broker);
                case "authorizerPlugin" -> Fakes.authorizer(broker.config, () -> broker);
                default -> throw NotApplicable.internals("BrokerServer." + call.method());
            };
        });
    }

    private static void replaceController() {
        replace("kafka.server.ControllerServer", ANY_METHOD, call -> {
            var server = (ControllerServer) call.self();
            var cluster = Cluster.of(server.clusterId());
            return switch (call.method()) {
                case "startup" -> perform(() -> {
                    cluster.controller = server;
                    server.socketServerFirstBoundPortFuture().complete(1);
                });
                case "shutdown" -> perform(() -> {
                    if (!cluster.running().isEmpty()) throw NotApplicable.internals("a KRaft controller");
                });
                case "awaitShutdown" -> null;
                case "controller" -> Fakes.controller(cluster);
                case "authorizerPlugin" -> Fakes.authorizer(server.config(), cluster::anyBroker);
                default -> throw NotApplicable.internals("a KRaft controller");
            };
        });
        replace("org.apache.kafka.metadata.storage.Formatter", "setScramArguments", call -> {
            Cluster.of(((Formatter) call.self()).clusterId()).initialUsers.addAll(call.arg(0));
            return ORIGINAL;
        });
    }

    private static void replaceJavaHelpers() {
        String kit = KIT + "KafkaClusterTestKit";
        replace(kit, "format", call -> null);
        replace(kit, "startup", call -> {
            var self = (KafkaClusterTestKit) call.self();
            // The kit starts controllers and brokers side by side, but a broker needs the controller's settings.
            for (var controller : self.controllers().values()) controller.startup();
            // Tests of several data folders name those of the first broker.
            self.brokers().values().stream().map(broker -> broker.config().logDirs()).findFirst()
                .filter(folders -> folders.size() > 1)
                .ifPresent(folders -> Cluster.of(self.nodes().clusterId()).dataFolders = folders);
            return ORIGINAL;
        });
        replace(kit, "raftManagers", call -> {
            throw NotApplicable.internals("a KRaft controller");
        });
        replace(kit, "close", call -> {
            Cluster.of(((KafkaClusterTestKit) call.self()).nodes().clusterId()).remove();
            return ORIGINAL;
        });

        String instance = KIT + "ClusterInstance";
        replace(instance, "ensureConsistentMetadata", call -> perform(clusterOfInstance(call)::awaitSameMetadata));
        replace(instance, "waitTopicCreation", call -> Topic.isInternal(call.arg(0)) ? null : ORIGINAL);
        replace(instance, "waitTopicDeletion",
            call -> perform(() -> clusterOfInstance(call).awaitDeletion(call.arg(0))));
    }

    private static void replaceScalaHelpers() {
        replace("kafka.integration.KafkaServerTestHarness", "waitForUserScramCredentialToAppearOnAllBrokers",
            call -> perform(() -> clusterOf(((KafkaServerTestHarness) call.self()).brokers()).awaitUser(call.arg(0))));

        String utils = "kafka.utils.TestUtils$";
        replace(utils, "createOffsetsTopicWithAdmin", call -> scala.collection.immutable.Map$.MODULE$.empty());
        replace(utils, "createTransactionStateTopicWithAdmin", call -> scala.collection.immutable.Map$.MODULE$.empty());
        replace(utils, "ensureConsistentKRaftMetadata",
            call -> perform(Cluster.of(call.<ControllerServer>arg(1).clusterId())::awaitSameMetadata));
        replace(utils, "verifyTopicDeletion", call -> perform(() -> clusterOf(call.arg(2)).awaitDeletion(call.arg(0))));
        replace(utils, "shutdownServers", call -> {
            scala.collection.Iterable<KafkaBroker> servers = call.arg(0);
            boolean deletesData = call.arg(1);
            if (deletesData && servers.nonEmpty()) clusterOf(servers).remove();
            return ORIGINAL;
        });
        replace(utils, "waitUntilLeaderIsKnown", call -> clusterOf(call.arg(0)).awaitLeader(call.arg(1), id -> true));
        replace(utils, "awaitLeaderChange", call -> {
            Option<Integer> former = call.arg(2);
            Option<Integer> wanted = call.arg(3);
            return clusterOf(call.arg(0))
                .awaitLeader(call.arg(1), id -> wanted.isDefined() ? wanted.contains(id) : !former.contains(id));
        });
        replace(utils, "findLeaderEpoch",
            call -> clusterOf(call.arg(2)).broker(call.arg(0)).partition(call.arg(1)).orElseThrow().leaderEpoch());
        replace(utils, "findFollowerId", call -> {
            var partition = clusterOf(call.arg(1)).anyBroker().partition(call.<TopicPartition>arg(0)).orElseThrow();
            return partition.isrNodes().stream().filter(id -> id != partition.leaderId()).findFirst().orElseThrow();
        });
    }

    /** Only Kafka's broker can pass these checks. A test goes on after one of them, and has at best passed in part. */
    private static void skipChecks() {
        String shareTest = "org.apache.kafka.clients.consumer.ShareConsumerTest";
        replace(shareTest, "verifyShareGroupStateTopicRecordsProduced",
            call -> perform(() -> RunningTest.skipCheck("the records in `__share_group_state`")));
        Replacement skipMetrics = call -> perform(() -> RunningTest.skipCheck("the broker's JMX metrics"));
        replace(shareTest, "verifyYammerMetricCount", skipMetrics);
        replace("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics", skipMetrics);
        replace("kafka.api.TransactionsTest", "verifyLogStartOffsets",
            call -> perform(() -> RunningTest.skipCheck("the start offsets in each replica's log")));

        replace("org.apache.kafka.common.protocol.Readable", "readString", call -> {
            var text = new String(((Readable) call.self()).readArray(call.arg(0)), StandardCharsets.UTF_8);
            if (text.matches("(?s)\\S+ \\S+ .*")) SENTENCES.add(text);
            return text;
        });
        replace("org.junit.jupiter.api.AssertEquals", "failNotEqual", call -> {
            if (!differOnlyInWording(call.arg(0), call.arg(1))) return ORIGINAL;
            System.out.println("Accepted <" + call.arg(1) + "> for <" + call.arg(0) + ">");
            return perform(() -> RunningTest.skipCheck("the wording of an error"));
        });
    }

    /** Whether two values are error messages, or responses that are equal but for their error messages. */
    private static boolean differOnlyInWording(Object expected, Object actual) {
        if (expected instanceof String && actual instanceof String) return SENTENCES.contains(actual);
        String expectedText = String.valueOf(expected);
        String actualText = String.valueOf(actual);
        return !expectedText.equals(actualText) && withoutMessages(expectedText).equals(withoutMessages(actualText));
    }

    private static String withoutMessages(String response) {
        return response.replaceAll("(errorMessage|statusDetail)=(null|'.*?')(?=, \\w+=|\\))", "");
    }

    private static Object oneClusterType(Call call) throws ReflectiveOperationException {
        var types = ClusterConfig.class.getDeclaredField("types");
        types.setAccessible(true);
        return ((Set<?>) types.get(call.self())).size() > 1 ? Set.of(Type.KRAFT) : ORIGINAL;
    }

    /** Calls Kafka's method, which returns an invocation of the test for each cluster type, and keeps the first. */
    private static Object firstInvocation(Call call) throws ReflectiveOperationException {
        if (isListingInvocations) return ORIGINAL;
        var method = Arrays.stream(call.self().getClass().getDeclaredMethods())
            .filter(candidate -> candidate.getName().equals(call.method()))
            .findAny().orElseThrow();
        method.setAccessible(true);
        isListingInvocations = true;
        try {
            return ((List<?>) method.invoke(call.self(), call.args())).stream().limit(1).toList();
        } finally {
            isListingInvocations = false;
        }
    }

    private static Cluster clusterOfInstance(Call call) {
        return Cluster.of(((ClusterInstance) call.self()).clusterId());
    }

    private static Cluster clusterOf(scala.collection.Iterable<KafkaBroker> servers) {
        return Cluster.of(servers.head().clusterId());
    }

    private static void replace(String type, String method, Replacement replacement) {
        BY_CLASS.computeIfAbsent(type, key -> new HashMap<>()).put(method, replacement);
    }

    private interface Action {
        void run() throws Exception;
    }

    /** Runs an action in the place of a void method. */
    private static Object perform(Action action) throws Exception {
        action.run();
        return null;
    }
}
