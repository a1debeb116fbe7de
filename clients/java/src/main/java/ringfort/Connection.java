package ringfort;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.SocketTimeoutException;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.HttpException;
import org.apache.hc.core5.http.config.Http1Config;
import org.apache.hc.core5.http.impl.DefaultConnectionReuseStrategy;
import org.apache.hc.core5.http.impl.io.DefaultBHttpClientConnection;
import org.apache.hc.core5.http.message.MessageSupport;
import org.apache.hc.core5.http.protocol.HttpCoreContext;
import org.apache.hc.core5.util.Timeout;

/** One HTTP/1.1 connection over TLS. One thread uses it at a time, but any thread may close it, which ends a blocked operation. */
final class Connection {
    /** After this much idle time, it is worth a millisecond to find out whether the node has died. */
    private static final long TRUSTED_IDLE = 200 * Moment.MILLISECOND;
    private static final int BUFFER_SIZE = 8 << 10;

    final Node node;
    final SSLContext tls;
    Moment idleSince;
    private final WatchedSocket socket = new WatchedSocket();
    private final DefaultBHttpClientConnection http = new DefaultBHttpClientConnection(Http1Config.DEFAULT);
    private ClassicHttpRequest request;
    /** What has arrived of the response. */
    private ClassicHttpResponse head;
    private ByteArrayOutputStream body;
    private boolean isReusable;

    Connection(Node node, SSLContext tls) {
        this.node = node;
        this.tls = tls;
    }

    boolean isConnected() {
        return idleSince != null;
    }

    /** Connects to the node's address, and verifies its certificate for the URL's host. */
    void connect() throws IOException {
        socket.setTcpNoDelay(true);
        socket.connect(node.address);
        var secure = (SSLSocket) tls.getSocketFactory().createSocket(socket, node.origin.host, node.origin.port, true);
        SSLParameters parameters = secure.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        secure.setSSLParameters(parameters);
        secure.startHandshake();
        http.bind(secure);
        idleSince = Moment.current();
        isReusable = true;
    }

    void send(ClassicHttpRequest message) throws IOException, HttpException {
        request = message;
        body = new ByteArrayOutputStream();
        isReusable = false;
        http.sendRequestHeader(message);
        http.sendRequestEntity(message);
        http.flush();
    }

    /** Reads the response. Returns null if it is not complete after about {@code limit}; another call then continues where this one has stopped. */
    Response receive(long limit) throws IOException, HttpException {
        long end = Moment.now() + limit;
        http.setSocketTimeout(timeout(limit));
        try {
            InputStream content = receiveHead();
            byte[] buffer = new byte[BUFFER_SIZE];
            for (int count = content.read(buffer); count >= 0; count = content.read(buffer)) {
                body.write(buffer, 0, count);
                if (Moment.now() >= end) {
                    return null;
                }
            }
        } catch (SocketTimeoutException e) {
            if (limit == Moment.NEVER) { // the timeout is the operating system's
                throw e;
            }
            return null;
        }
        isReusable = DefaultConnectionReuseStrategy.INSTANCE.keepAlive(request, head, HttpCoreContext.create());
        var response = new Response(node, head, body.toByteArray());
        request = null;
        head = null;
        body = null;
        return response;
    }

    /** Reads the head of the response unless that has been done, and returns the stream of its body. */
    private InputStream receiveHead() throws IOException, HttpException {
        while (head == null || head.getCode() < 200) {
            head = http.receiveResponseHeader();
            if (MessageSupport.canResponseHaveBody(request.getMethod(), head)) {
                http.receiveResponseEntity(head);
            }
        }
        return head.getEntity() == null ? InputStream.nullInputStream() : head.getEntity().getContent();
    }

    private static Timeout timeout(long limit) {
        return limit / Moment.MILLISECOND >= Integer.MAX_VALUE ? Timeout.ofMilliseconds(0) : Timeout.ofMilliseconds(limit / Moment.MILLISECOND + 1);
    }

    long silence() {
        return socket.silence();
    }

    boolean isReusable() {
        return isReusable && !socket.isClosed();
    }

    /** Returns whether the node has closed this idle connection. A write that is sent on such a connection would have an unknown outcome. */
    boolean isStale() {
        try {
            return socket.getInputStream().available() != 0 || (idleSince.age() > TRUSTED_IDLE && http.isStale());
        } catch (IOException e) {
            return true;
        } finally {
            socket.endWait();
        }
    }

    /** Closes the TCP socket. Closing the TLS socket could wait for a node that hangs. */
    void close() {
        try {
            socket.close();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
