package kaas.adapter;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import java.util.function.IntPredicate;
import java.util.regex.Pattern;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.AlterUserScramCredentialsRequestData;
import org.apache.kafka.common.requests.AlterUserScramCredentialsRequest;
import org.apache.kafka.common.security.scram.internals.ScramFormatter;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.common.utils.Utils;

/** The kaas processes that stand for the brokers of one test cluster. They share new data folders. */
final class Cluster {
    private static final Map<String, Cluster> ALL = new ConcurrentHashMap<>();
    private static final long WAIT_MS = 60_000;
    /** An argument of `kafka-storage format --add-scram`. */
    private static final Pattern SCRAM_USER = Pattern.compile("(SCRAM-SHA-\\d+)=\\[name=(.*),password=(.*)]");

    final String id;
    volatile List<String> dataFolders;
    /** Never started; only its settings count. */
    volatile ControllerServer controller;
    /** The users with which the test has formatted Kafka's log, until the first broker has been told. */
    final List<String> initialUsers = new ArrayList<>();
    private final Map<BrokerServer, Broker> brokers = new ConcurrentHashMap<>();

    private Cluster(String id) {
        this.id = id;
        dataFolders = List.of(System.getProperty("java.io.tmpdir") + "/kaas-" + id);
    }

    static Cluster of(String id) {
        return ALL.computeIfAbsent(id, Cluster::new);
    }

    static Broker brokerOf(BrokerServer server) {
        var cluster = of(server.clusterId());
        return cluster.brokers.computeIfAbsent(server, key -> new Broker(cluster, server.config()));
    }

    static boolean hasRunningBroker() {
        return ALL.values().stream().anyMatch(cluster -> !cluster.running().isEmpty());
    }

    static void removeAll() {
        ALL.values().forEach(Cluster::remove);
        ALL.clear();
    }

    /** Kills the brokers, and removes their data. The test is over, so nothing needs to be handed over. */
    void remove() {
        brokers.values().forEach(Broker::kill);
        try {
            for (String folder : dataFolders) Utils.delete(new File(folder));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    List<Broker> running() {
        return brokers.values().stream().filter(Broker::isRunning).toList();
    }

    Broker broker(int id) {
        return running().stream().filter(broker -> broker.id == id).findAny().orElseThrow();
    }

    Broker anyBroker() {
        return running().stream().findFirst().orElseThrow(() -> NotApplicable.internals("a KRaft controller"));
    }

    synchronized void addInitialUsers(Broker broker) throws Exception {
        for (String argument : initialUsers) {
            var user = SCRAM_USER.matcher(argument).results().findFirst().orElseThrow();
            var mechanism = ScramMechanism.forMechanismName(user.group(1));
            var formatter = new ScramFormatter(mechanism);
            byte[] salt = formatter.secureRandomBytes();
            var credential = new AlterUserScramCredentialsRequestData.ScramCredentialUpsertion()
                .setName(user.group(2))
                .setMechanism(mechanism.type())
                .setIterations(mechanism.minIterations())
                .setSalt(salt)
                .setSaltedPassword(formatter.saltedPassword(user.group(3), salt, mechanism.minIterations()));
            var data = new AlterUserScramCredentialsRequestData().setUpsertions(List.of(credential));
            broker.send(new AlterUserScramCredentialsRequest.Builder(data).build());
        }
        initialUsers.clear();
    }

    /** Stands for Kafka's wait until every broker has applied the metadata log. */
    void awaitSameMetadata() throws InterruptedException {
        await("the same leaders on all brokers", () -> running().stream().map(Broker::leaders).distinct().count() <= 1);
    }

    void awaitDeletion(String topic) throws InterruptedException {
        await("the deletion of " + topic, () -> running().stream().allMatch(broker -> broker.topic(topic).isEmpty()));
    }

    void awaitUser(String name) throws InterruptedException {
        await("the user " + name, () -> running().stream().allMatch(broker -> broker.scramUsers().contains(name)));
    }

    /** Returns the ID of a wanted broker, once that broker says that it leads the partition. */
    int awaitLeader(TopicPartition partition, IntPredicate isWanted) throws InterruptedException {
        var leaders = new ArrayList<Integer>();
        await("a leader of " + partition, () -> leaders.addAll(running().stream()
            .filter(broker -> isWanted.test(broker.id))
            .filter(broker -> broker.partition(partition).filter(p -> p.leaderId() == broker.id).isPresent())
            .map(broker -> broker.id)
            .toList()));
        return leaders.get(0);
    }

    static void await(String what, BooleanSupplier isDone) throws InterruptedException {
        long deadline = System.currentTimeMillis() + WAIT_MS;
        while (!isDone.getAsBoolean()) {
            if (System.currentTimeMillis() > deadline) throw new AssertionError("Timed out waiting for " + what);
            Thread.sleep(50);
        }
    }
}
