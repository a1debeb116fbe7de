package ringfort;

import java.io.FilterInputStream;
import java.io.FilterOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.Proxy;
import java.net.Socket;
import java.net.SocketAddress;

/**
 * A TCP socket that knows for how long it has been waiting for the other side. Hedging goes by this time, because the time since an attempt began
 * includes this process's own work. The first TLS handshake of a JVM alone takes longer than a healthy node does.
 */
final class WatchedSocket extends Socket {
    private volatile long waitingSince;

    WatchedSocket() {
        super(Proxy.NO_PROXY);
    }

    /** Returns how long the other side has been silent, or 0 if nothing waits for it. */
    long silence() {
        long since = waitingSince;
        return since == 0 ? 0 : Moment.now() - since;
    }

    /** A read that has timed out is still waiting when it is repeated. */
    private void beginWait() {
        if (waitingSince == 0) {
            waitingSince = Moment.now();
        }
    }

    void endWait() {
        waitingSince = 0;
    }

    @Override
    public void connect(SocketAddress address, int timeout) throws IOException {
        beginWait();
        super.connect(address, timeout);
        endWait();
    }

    @Override
    public InputStream getInputStream() throws IOException {
        return new FilterInputStream(super.getInputStream()) {
            @Override
            public int read(byte[] bytes, int offset, int length) throws IOException {
                beginWait();
                int count = in.read(bytes, offset, length);
                endWait();
                return count;
            }
        };
    }

    @Override
    public OutputStream getOutputStream() throws IOException {
        return new FilterOutputStream(super.getOutputStream()) {
            @Override
            public void write(byte[] bytes, int offset, int length) throws IOException {
                beginWait();
                out.write(bytes, offset, length);
                endWait();
            }
        };
    }
}
