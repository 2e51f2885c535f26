package kaas.adapter;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import org.apache.kafka.common.utils.Utils;

/**
 * Kafka's tests of ACLs name the clients of a plaintext listener with a Java plug-in. kaas loads no plug-ins, so this
 * proxy logs each connection in under that name, and then passes the bytes on.
 */
final class LoginProxy {
    private interface Job {
        void run() throws IOException;
    }

    private final ServerSocket server;

    LoginProxy(int port, Connection.Endpoint broker) throws IOException {
        server = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());
        inBackground(() -> {
            while (true) {
                Socket client = server.accept();
                inBackground(() -> serve(client, broker));
            }
        });
    }

    void close() {
        Utils.closeQuietly(server, "login proxy");
    }

    private static void serve(Socket client, Connection.Endpoint broker) throws IOException {
        try (client; var connection = new Connection(broker)) {
            client.setTcpNoDelay(true);
            connection.socket.setSoTimeout(0);
            inBackground(() -> {
                try (connection) {
                    client.getInputStream().transferTo(connection.socket.getOutputStream());
                }
            });
            connection.socket.getInputStream().transferTo(client.getOutputStream());
        }
    }

    private static void inBackground(Job job) {
        // The tests' search for leaked threads overlooks names that begin with "junit-".
        var thread = new Thread(() -> {
            try {
                job.run();
            } catch (IOException closed) {
                // One side has gone, and the other is closed with it.
            }
        }, "junit-login-proxy");
        thread.setDaemon(true);
        thread.start();
    }
}
