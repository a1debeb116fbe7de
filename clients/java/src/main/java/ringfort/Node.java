package ringfort;

import java.net.InetSocketAddress;
import java.util.List;

/** One address, with its circuit breaker: a node that has failed is avoided until a probe succeeds. */
final class Node {
    private static final long PROBE_EVERY = Moment.SECOND;
    private static final long CHECK_EVERY = 1500 * Moment.MILLISECOND;
    /** The minimum time for which a node is avoided doubles from the first to the last of these, while it keeps failing. */
    private static final long AVOID_FIRST = Moment.SECOND;
    private static final long AVOID_LAST = 30 * Moment.SECOND;

    final Origin origin;
    final InetSocketAddress address;
    /** The address as the cluster would advertise it. */
    final String endpoint;
    volatile boolean isAvoided;
    /** The last attempt to connect has failed. */
    volatile boolean isUnreachable;
    volatile long failedAt;
    /** When it last failed a probe that another node passed. */
    volatile long hungAt;
    /** Null until it is known. */
    volatile String region;
    private long revivedAt;
    private long avoidFor;
    private long probeDue;
    private long checkDue;

    Node(Origin origin, InetSocketAddress address) {
        this.origin = origin;
        this.address = address;
        endpoint = address.getAddress().getHostAddress() + ":" + address.getPort();
    }

    /** Returns the first node that is not avoided, or else the one whose last failure is oldest, or null if there is none but {@code except}. */
    static Node choose(List<Node> nodes, Node except) {
        Node best = null;
        for (Node node : nodes) {
            if (node == except) {
                continue;
            }
            if (!node.isAvoided) {
                return node;
            }
            if (best == null || node.failedAt < best.failedAt) {
                best = node;
            }
        }
        return best;
    }

    synchronized void avoid() {
        failedAt = Moment.now();
        if (!isAvoided) {
            avoidFor = failedAt - revivedAt >= AVOID_LAST ? AVOID_FIRST : Math.min(2 * avoidFor, AVOID_LAST);
            probeDue = failedAt + avoidFor;
            isAvoided = true;
        }
    }

    synchronized void revive() {
        revivedAt = Moment.now();
        isAvoided = false;
    }

    /** Returns true, at most once a second, if the caller is to probe this node. */
    synchronized boolean claimProbe() {
        boolean isDue = Moment.now() >= probeDue;
        probeDue = isDue ? Moment.now() + PROBE_EVERY : probeDue;
        return isDue;
    }

    /** The same, less often, for a node on which calls are waiting. */
    synchronized boolean claimCheck() {
        boolean isDue = Moment.now() >= checkDue;
        checkDue = isDue ? Moment.now() + CHECK_EVERY : checkDue;
        return isDue;
    }
}
