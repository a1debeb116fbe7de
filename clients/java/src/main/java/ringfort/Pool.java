package ringfort;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Iterator;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import javax.net.ssl.SSLContext;

/** The idle connections to all nodes. */
final class Pool {
    /** Close idle connections before nodes and proxies do. A write that raced with their close would have an unknown outcome. */
    private static final long IDLE_MAX = 5 * Moment.SECOND;

    private final int size;
    private final Executor everySecond;
    /** The most recently used one comes first. */
    private final Deque<Connection> idle = new ArrayDeque<>();
    private boolean isSweeping;
    private boolean isClosed;

    Pool(int size, Executor executor) {
        this.size = size;
        everySecond = CompletableFuture.delayedExecutor(1, TimeUnit.SECONDS, executor);
    }

    /** Returns an idle connection that was made with this TLS context, or else one that is not connected yet. */
    Connection take(Node node, SSLContext tls) {
        for (Connection found = remove(node, tls); found != null; found = remove(node, tls)) {
            if (found.idleSince.age() < IDLE_MAX && !found.isStale()) {
                return found;
            }
            found.close();
        }
        return new Connection(node, tls);
    }

    private synchronized Connection remove(Node node, SSLContext tls) {
        for (Iterator<Connection> all = idle.iterator(); all.hasNext();) {
            Connection one = all.next();
            if (one.node == node && one.tls == tls) {
                all.remove();
                return one;
            }
        }
        return null;
    }

    synchronized void giveBack(Connection connection) {
        if (isClosed || !connection.isReusable()) {
            connection.close();
            return;
        }
        connection.idleSince = Moment.current();
        idle.addFirst(connection);
        if (idle.size() > size) {
            evict();
        }
        if (!isSweeping) {
            isSweeping = true;
            everySecond.execute(this::sweep);
        }
    }

    /** Closes the oldest connection that is not the only one to its node. Otherwise a pool smaller than the cluster would cost a handshake per call. */
    private void evict() {
        for (Iterator<Connection> all = idle.descendingIterator(); all.hasNext();) {
            Connection old = all.next();
            if (idle.stream().anyMatch(other -> other != old && other.node == old.node)) {
                all.remove();
                old.close();
                return;
            }
        }
    }

    /** Closes the idle connections to a node. Behind a TCP load balancer, they may lead to the same machine as one that has failed. */
    void discard(Node node) {
        closeIf(one -> one.node == node);
    }

    /** The same, but keeps one that has just proved to work. */
    void discardOthers(Connection good) {
        closeIf(one -> one.node == good.node && one != good);
    }

    synchronized void close() {
        isClosed = true;
        closeIf(one -> true);
    }

    private synchronized void sweep() {
        closeIf(one -> one.idleSince.age() >= IDLE_MAX);
        isSweeping = !idle.isEmpty();
        if (isSweeping) {
            everySecond.execute(this::sweep);
        }
    }

    private synchronized void closeIf(Predicate<Connection> test) {
        for (Iterator<Connection> all = idle.iterator(); all.hasNext();) {
            Connection one = all.next();
            if (test.test(one)) {
                all.remove();
                one.close();
            }
        }
    }
}
