package kaas.adapter;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslAuthenticateResponse;
import org.apache.kafka.common.requests.SaslHandshakeRequest;

/** A blocking connection to one broker. Unlike a client, it has no threads or metrics that a test could notice. */
final class Connection implements AutoCloseable {
    /** The password of each user that the adapter adds. */
    static final String PASSWORD = "secret";

    /** A port on this machine, and the user for PLAIN. The user is null if the listener has no authentication. */
    record Endpoint(int port, String user) { }

    final Socket socket;

    Connection(Endpoint endpoint) throws IOException {
        socket = new Socket(InetAddress.getLoopbackAddress(), endpoint.port());
        socket.setTcpNoDelay(true);
        socket.setSoTimeout(15_000);
        if (endpoint.user() != null) logIn(endpoint.user());
    }

    AbstractResponse send(AbstractRequest request) throws IOException {
        var header = new RequestHeader(request.apiKey(), request.version(), "adapter", 1);
        var body = request.serializeWithHeader(header);
        var frame = ByteBuffer.allocate(4 + body.remaining()).putInt(body.remaining()).put(body);
        socket.getOutputStream().write(frame.array());
        var input = new DataInputStream(socket.getInputStream());
        var response = new byte[input.readInt()];
        input.readFully(response);
        return AbstractResponse.parseResponse(ByteBuffer.wrap(response), header);
    }

    @Override
    public void close() throws IOException {
        socket.close();
    }

    private void logIn(String user) throws IOException {
        send(new SaslHandshakeRequest(new SaslHandshakeRequestData().setMechanism("PLAIN"), (short) 1));
        var credentials = new SaslAuthenticateRequestData().setAuthBytes(("\0" + user + "\0" + PASSWORD).getBytes());
        var response = (SaslAuthenticateResponse) send(new SaslAuthenticateRequest(credentials, (short) 1));
        if (response.error().exception() != null) {
            throw new IOException(user + " cannot log in: " + response.errorMessage());
        }
    }
}
