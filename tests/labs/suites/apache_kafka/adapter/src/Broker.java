package kaas.adapter;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.DescribeUserScramCredentialsRequestData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.DescribeUserScramCredentialsRequest;
import org.apache.kafka.common.requests.DescribeUserScramCredentialsResponse;
import org.apache.kafka.common.requests.MetadataRequest;

/** A kaas process in the place of one of Kafka's brokers. It keeps its ports through restarts. */
final class Broker {
    private record Running(Process process, List<LoginProxy> proxies) { }

    final int id;
    final KafkaConfig config;
    private final Cluster cluster;
    /** Null before the first start. */
    private volatile Settings settings;
    /** Null while the broker is stopped. */
    private volatile Running running;
    private volatile MetadataResponseData lastMetadata = new MetadataResponseData();

    Broker(Cluster cluster, KafkaConfig config) {
        this.cluster = cluster;
        this.config = config;
        id = config.nodeId();
    }

    /** Returns once all brokers list this one, as Kafka's start returns once the broker is unfenced. */
    synchronized void start() throws Exception {
        if (isRunning()) return;
        if (settings == null) settings = new Settings(cluster, config);
        var process = spawn();
        var proxies = new ArrayList<LoginProxy>();
        for (var proxied : settings.listeners.proxied.entrySet()) {
            proxies.add(new LoginProxy(proxied.getKey(), proxied.getValue()));
        }
        running = new Running(process, proxies);
        RunningTest.noteBroker();
        cluster.addInitialUsers(this);
        Cluster.await("broker " + id + " in the metadata",
            () -> cluster.running().stream().allMatch(other -> other.metadata().brokers().find(id) != null));
    }

    /** Sends SIGTERM, and waits for the exit. */
    void stop() {
        end(false);
    }

    /** Sends SIGKILL, and waits for the exit. */
    void kill() {
        end(true);
    }

    boolean isRunning() {
        return running != null;
    }

    int port(String listener) {
        Integer port = settings == null ? null : settings.listeners.ports.get(listener.toUpperCase());
        if (port == null) throw new IllegalStateException("Broker " + id + " has no listener " + listener);
        return port;
    }

    /** Sends a request as a super user. */
    AbstractResponse send(AbstractRequest request) {
        try (var connection = new Connection(settings.listeners.forAdapter)) {
            return connection.send(request);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Returns what this broker says now, or what it said last if it does not answer. */
    MetadataResponseData metadata() {
        var request = MetadataRequest.Builder.allTopics().build((short) 12);
        try {
            if (isRunning()) lastMetadata = (MetadataResponseData) send(request).data();
        } catch (UncheckedIOException e) {
            System.err.println("No metadata from broker " + id + ": " + e);
        }
        return lastMetadata;
    }

    Optional<MetadataResponseTopic> topic(String name) {
        return Optional.ofNullable(metadata().topics().find(name));
    }

    Optional<MetadataResponsePartition> partition(TopicPartition wanted) {
        return topic(wanted.topic()).stream()
            .flatMap(topic -> topic.partitions().stream())
            .filter(partition -> partition.partitionIndex() == wanted.partition())
            .findFirst();
    }

    Map<String, Integer> leaders() {
        var leaders = new TreeMap<String, Integer>();
        for (var topic : metadata().topics()) {
            topic.partitions().forEach(p -> leaders.put(topic.name() + "/" + p.partitionIndex(), p.leaderId()));
        }
        return leaders;
    }

    List<String> scramUsers() {
        var request = new DescribeUserScramCredentialsRequest.Builder(new DescribeUserScramCredentialsRequestData());
        var response = (DescribeUserScramCredentialsResponse) send(request.build());
        return response.data().results().stream().map(result -> result.user()).toList();
    }

    private Process spawn() throws Exception {
        Path log = Files.createTempFile(TestRunner.logFolder, "broker-" + id + "-", ".log");
        Path properties = Path.of(log + ".properties");
        settings.write(properties);
        var command = new ArrayList<>(List.of(System.getProperty("kaas.command").split("\n")));
        command.addAll(List.of("--config=" + properties, "--console-listen=none", "--registry-listen=none"));
        var builder = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log.toFile());
        builder.environment().put("KAAS_PARENT_PID", String.valueOf(ProcessHandle.current().pid()));
        var process = builder.start();
        Cluster.await("the start of broker " + id, () -> !process.isAlive() || read(log).contains("broker started"));
        if (process.isAlive()) return process;
        RunningTest.noteBrokerFailure("broker " + id + " did not start: " + read(log));
        throw new IllegalStateException("broker " + id + " did not start");
    }

    private void end(boolean forcibly) {
        var ending = running;
        if (ending == null) return;
        running = null;
        boolean wasAlive = ending.process.isAlive();
        if (forcibly) ending.process.destroyForcibly();
        else ending.process.destroy();
        int code = ending.process.onExit().join().exitValue();
        if (!wasAlive || (!forcibly && code != 0)) RunningTest.noteBrokerFailure("broker " + id + " exited with " + code);
        ending.proxies.forEach(LoginProxy::close);
    }

    private static String read(Path file) {
        try {
            return new String(Files.readAllBytes(file));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
