package ringfort;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Requests that the client sends in the background to test nodes. Only calls start them, so an idle client sends nothing. */
final class Probes {
    private static final long TIMEOUT = Moment.SECOND;

    private final Cluster cluster;

    Probes(Cluster cluster) {
        this.cluster = cluster;
    }

    /** Probes the avoided nodes that are due. One that takes longer than {@code prompt} to respond still counts as slow. */
    void revive(List<Node> nodes, Scope scope, long prompt) {
        for (Node node : nodes) {
            if (node.isAvoided && Node.choose(nodes, node) != null && node.claimProbe()) { // a lone node gets all calls anyway
                cluster.executor.execute(() -> {
                    long took = probe(node, scope);
                    if (took == Moment.NEVER) {
                        node.failedAt = Moment.now();
                    } else if (took <= prompt) {
                        node.revive();
                    }
                });
            }
        }
    }

    /**
     * Finds out whether a node hangs, for calls such as long polls whose own slowness does not show that. It is blamed only if the other node does
     * better, because moving only adds load if all are slow.
     */
    void check(Node node, Node other, Scope scope, long patience) {
        if (other == null || !node.claimCheck()) {
            return;
        }
        CompletableFuture<Boolean> verdict = CompletableFuture.supplyAsync(() -> probe(node, scope) != Moment.NEVER, cluster.executor);
        cluster.executor.execute(() -> {
            if (passesWithin(verdict, patience)) {
                return;
            }
            long began = Moment.now();
            if (probe(other, scope) != Moment.NEVER && !passesWithin(verdict, Moment.now() - began)) {
                node.avoid();
                node.hungAt = Moment.now();
            }
        });
    }

    void askRegion(Node node, Scope scope) {
        cluster.executor.execute(() -> {
            Response response = ask(node, new Request(background(scope), Request.Route.RING, "GET", "/api/v1/ring"));
            if (response != null && response.isSuccess()) {
                node.region = Json.text(response.json(), "region");
            }
        });
    }

    private static boolean passesWithin(CompletableFuture<Boolean> verdict, long limit) {
        return verdict.copy().completeOnTimeout(false, limit, TimeUnit.NANOSECONDS).join();
    }

    /** Returns the node's latency, or NEVER if it fails. The probe fails as soon as the node is partitioned, long before its health routes do. */
    private long probe(Node node, Scope scope) {
        var request = new Request(background(scope), Request.Route.PROBE, "GET", "/api/v1/probe");
        request.query.put("table", scope.table());
        Response response = ask(node, request);
        boolean passes = response != null && response.rank() != Response.Rank.GATEWAY && (!response.isRetryable() || response.status == 429);
        return passes ? response.latency : Moment.NEVER;
    }

    private static Scope background(Scope scope) {
        return new Scope(scope.table(), Moment.NEVER, TIMEOUT, true, null);
    }

    /** Returns null if there is no response. */
    private Response ask(Node node, Request request) {
        request.only = node;
        try {
            return new Call(cluster, request).run();
        } catch (RingfortException e) {
            return null;
        }
    }
}
