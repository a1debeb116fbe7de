package ringfort;

import java.io.IOException;
import java.util.Queue;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.HttpException;

/** One attempt of a request. It runs on another thread, unless its response is prompt, and adds itself to a queue when it has ended. */
final class Attempt {
    private enum Stage { CONNECTING, WITHDRAWN, SENT }

    /** A body of this size fits into the buffer of a socket, so sending it never waits for the node. */
    static final int SMALL_BODY = 16 << 10;

    final Connection connection;
    final Node node;
    final long began = Moment.now();
    final boolean isHedge;
    Tracer.Span span;
    volatile long sentAt;
    /** The result: at most one of these is set when it has ended. Neither is if another attempt has connected first. */
    Response response;
    Exception error;
    private final AtomicReference<Stage> stage = new AtomicReference<>(Stage.CONNECTING);
    private final Queue<Attempt> ended;
    private final AtomicReference<Attempt> sender;

    /** {@code sender} is null, or is shared by attempts that only race to connect, and holds the one that may send. */
    Attempt(Connection connection, boolean isHedge, Queue<Attempt> ended, AtomicReference<Attempt> sender) {
        this.connection = connection;
        this.isHedge = isHedge;
        this.ended = ended;
        this.sender = sender;
        node = connection.node;
    }

    /** Returns whether the node may have received the request. */
    boolean isSent() {
        return stage.get() == Stage.SENT;
    }

    /** Makes sure that nothing of the request will be sent, and returns false if it is too late for that. */
    boolean withdraw() {
        stage.compareAndSet(Stage.CONNECTING, Stage.WITHDRAWN);
        return !isSent();
    }

    void start(ClassicHttpRequest message, Executor executor) {
        executor.execute(() -> perform(() -> {
            if (!connection.isConnected()) {
                connection.connect();
            }
            if (send(message)) {
                response = connection.receive(Moment.NEVER);
            }
            return true;
        }));
    }

    /**
     * Sends a small request on an open connection, and waits for at most {@code patience} before another thread takes over. Most requests end here,
     * without the cost of two thread switches. The wait must be short, because an interrupt does not end a read from a socket.
     */
    void startHere(ClassicHttpRequest message, long patience, Executor executor) {
        perform(() -> {
            if (!send(message)) {
                return true;
            }
            response = connection.receive(patience);
            if (response != null) {
                return true;
            }
            executor.execute(() -> perform(() -> {
                response = connection.receive(Moment.NEVER);
                return true;
            }));
            return false;
        });
    }

    private boolean send(ClassicHttpRequest message) throws IOException, HttpException {
        sentAt = Moment.now();
        if ((sender != null && !sender.compareAndSet(null, this)) || !stage.compareAndSet(Stage.CONNECTING, Stage.SENT)) {
            return false;
        }
        connection.send(message);
        return true;
    }

    private interface Step {
        /** Returns whether the attempt has ended. */
        boolean run() throws IOException, HttpException;
    }

    private void perform(Step step) {
        try {
            if (!step.run()) {
                return;
            }
        } catch (IOException | HttpException | RuntimeException e) {
            error = e;
        }
        ended.add(this);
    }
}
