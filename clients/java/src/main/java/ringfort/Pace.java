package ringfort;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Decides when a response counts as slow, and how many hedged requests and retries the client may send. */
final class Pace {
    /** A token bucket, which begins full. */
    static final class Budget {
        private final double size;
        private double spent;

        Budget(double size) {
            this.size = size;
        }

        synchronized void add(double tokens) {
            spent = Math.max(0, spent - tokens);
        }

        synchronized boolean take() {
            boolean hasToken = spent + 1 <= size;
            spent += hasToken ? 1 : 0;
            return hasToken;
        }
    }

    /** Smoothed as in TCP (RFC 6298). */
    private record Latency(long mean, long deviation) {}

    private static final long FIRST_DELAY = 100 * Moment.MILLISECOND;
    private static final long LEAST_DELAY = 50 * Moment.MILLISECOND;

    final Budget hedges = new Budget(10);
    /** Limits the retries while all nodes are overloaded. */
    final Budget retries = new Budget(100);
    private final Map<Request.Kind, Latency> latencies = new ConcurrentHashMap<>();

    void countCall() {
        hedges.add(0.01);
        retries.add(0.1);
    }

    /** Returns the time after which a response counts as unusually slow. */
    long delay(Request.Kind kind) {
        Latency usual = latencies.get(kind);
        return usual == null ? FIRST_DELAY : Math.max(LEAST_DELAY, usual.mean() + 4 * usual.deviation());
    }

    void note(Request.Kind kind, long took) {
        latencies.merge(kind, new Latency(took, took / 2), (usual, first) ->
                new Latency(usual.mean() + (took - usual.mean()) / 8, usual.deviation() + (Math.abs(took - usual.mean()) - usual.deviation()) / 4));
    }
}
