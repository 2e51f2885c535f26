package kaas.adapter;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.Optional;
import java.util.stream.IntStream;
import org.apache.kafka.common.utils.Utils;

/**
 * Ports for brokers. They lie below the range from which the system gives ports to clients, so that no client takes the
 * port of a broker that is starting. Each JVM reserves a block of them by listening on the block's first port.
 */
final class Ports {
    private static final int FIRST_PORT = 10_000;
    private static final int BLOCK_SIZE = 100;
    /** The blocks end where the ports of tests/support/processes/ports.ts begin. */
    private static final int BLOCKS = 20;
    private static final ServerSocket RESERVATION = IntStream.range(0, BLOCKS)
        .map(block -> FIRST_PORT + block * BLOCK_SIZE)
        .mapToObj(Ports::listen)
        .flatMap(Optional::stream)
        .findFirst().orElseThrow();
    private static int count;

    static synchronized int next() {
        while (true) {
            int port = RESERVATION.getLocalPort() + 1 + count++ % (BLOCK_SIZE - 1);
            var probe = listen(port);
            probe.ifPresent(socket -> Utils.closeQuietly(socket, "probe of a port"));
            if (probe.isPresent()) return port;
        }
    }

    private static Optional<ServerSocket> listen(int port) {
        try {
            return Optional.of(new ServerSocket(port, 1, InetAddress.getLoopbackAddress()));
        } catch (IOException inUse) {
            return Optional.empty();
        }
    }
}
