package ringfort;

import java.net.Inet4Address;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import ringfort.Ring.Member;

/** Decides which nodes may receive a request, and which are preferred: the replicas of its key, and for a local table only those of one region. */
final class Router {
    /** What the client knows about one table. */
    private static final class Table {
        /** Completed when the first read of the ring has ended. */
        final CompletableFuture<Void> firstRead = new CompletableFuture<>();
        volatile boolean isKnown;
        volatile Ring ring;
        /** Null unless the table has {@code quorum: local}. Other regions know neither its latest writes nor its idempotency keys. */
        volatile String region;
        volatile long due;

        /** Returns true, at most once a second, if the caller is to read the ring. */
        synchronized boolean claimRead() {
            boolean isDue = Moment.now() >= due;
            due = isDue ? Moment.now() + Moment.SECOND : due;
            return isDue;
        }
    }

    private static final long RING_KEEP = 60 * Moment.SECOND;
    /** How long the other URLs wait for the first one's addresses, since the first one decides the region. */
    private static final long HEAD_START = 100 * Moment.MILLISECOND;

    private final Cluster cluster;
    private final List<Origin> given;
    private final CompletableFuture<Void> firstLookup;
    private final Map<String, Origin> origins = new ConcurrentHashMap<>();
    private final Map<String, Table> tables = new ConcurrentHashMap<>();
    /** With routing, the members of the last ring. The client then survives the loss of the nodes that it was given. */
    private volatile List<Origin> advertised = List.of();

    Router(Cluster cluster, List<String> urls) {
        if (urls.isEmpty()) {
            throw Origin.invalid();
        }
        this.cluster = cluster;
        given = urls.stream().distinct().map(this::originOf).toList();
        given.forEach(Origin::resolve);
        firstLookup = given.get(0).resolve().copy().completeOnTimeout(null, HEAD_START, TimeUnit.NANOSECONDS);
    }

    private Origin originOf(String url) {
        return origins.computeIfAbsent(url, text -> new Origin(text, cluster.executor));
    }

    /** Returns the nodes that may receive the request, in order of preference. */
    List<Node> nodesFor(Request request) {
        if (request.only != null) {
            return List.of(request.only);
        }
        List<Node> nodes = new ArrayList<>(request.preferred);
        given.forEach(origin -> nodes.addAll(origin.nodes()));
        advertised.forEach(origin -> nodes.addAll(origin.nodes()));
        Table table = request.route == Request.Route.TABLE ? null : tables.get(request.scope.table());
        String region = table == null ? null : table.region;
        if (region != null) {
            nodes.removeIf(node -> !region.equals(regionOf(node, table.ring, request.scope)));
        }
        return nodes;
    }

    /** Returns null while the region is not known. A node that is not in the ring, such as a gateway, is asked in the background. */
    private String regionOf(Node node, Ring ring, Scope scope) {
        if (node.region == null) {
            ring.members.stream().filter(member -> member.isAt(node)).findAny().ifPresent(member -> node.region = member.region());
        }
        if (node.region == null && node.claimProbe()) {
            cluster.probes.askRegion(node, scope);
        }
        return node.region;
    }

    boolean isResolving() {
        return given.stream().anyMatch(Origin::isResolving);
    }

    /** Returns why there is no node, and makes the next attempt resolve the names again. */
    Exception explainNoNode() {
        given.forEach(Origin::expire);
        return given.stream().<Exception>map(Origin::failure).filter(failure -> failure != null).findFirst()
                .orElseGet(() -> new IllegalStateException("none of the URLs is in the table's region"));
    }

    /** Reads the ring if that is necessary, and sets the request's preferred nodes. Returns the replicas of the key, which may be null. */
    List<Member> prepare(Request request, String key) {
        await(firstLookup, request);
        for (long end = Math.min(request.scope.deadline(), Moment.now() + request.scope.timeout()); hasNoNode() && isResolving() && Moment.now() < end;) {
            await(new CompletableFuture<Void>().completeOnTimeout(null, 5, TimeUnit.MILLISECONDS), request);
        }
        Ring ring = cluster.settings.routes() || (request.route != Request.Route.TABLE && hasChoice()) ? ringFor(request) : null;
        List<Member> replicas = ring == null || key == null ? List.of() : ring.replicas(key);
        if (!replicas.isEmpty()) {
            request.preferred = prefer(replicas, request.method.equals("PATCH"));
        }
        return replicas;
    }

    private boolean hasNoNode() {
        return given.stream().allMatch(origin -> origin.nodes().isEmpty());
    }

    /** One name with an address of each family, such as localhost, is one machine. */
    private boolean hasChoice() {
        List<Node> nodes = given.get(0).nodes();
        return given.size() > 1 || nodes.size() > 2 || (nodes.size() == 2 && isIpv4(nodes.get(0)) == isIpv4(nodes.get(1)));
    }

    private static boolean isIpv4(Node node) {
        return node.address.getAddress() instanceof Inet4Address;
    }

    private List<Node> prefer(List<Member> replicas, boolean isUpdate) {
        List<Node> nodes = new ArrayList<>(replicas.size());
        if (cluster.settings.routes()) {
            replicas.stream().filter(Member::isAlive).forEach(member -> nodes.addAll(originOf("https://" + member.client()).nodes()));
            if (!isUpdate) { // updates keep their order of nodes, since one coordinator can combine their writes
                Collections.shuffle(nodes, ThreadLocalRandom.current());
            }
            return nodes;
        }
        for (Origin origin : given) {
            for (Node node : origin.nodes()) {
                if (replicas.stream().anyMatch(member -> member.isAlive() && member.isAt(node))) {
                    nodes.add(node);
                }
            }
        }
        return nodes;
    }

    /** Makes the client read the ring again soon if a response names other replicas than it expected. */
    void compare(Request request, List<Member> expected, Response response) {
        for (String name : expected.isEmpty() ? new String[0] : response.header("Ringfort-Replicas").split(",")) {
            if (!name.isEmpty() && expected.stream().noneMatch(member -> member.name().equals(name))) {
                Table table = tables.get(request.scope.table());
                Ring ring = table.ring;
                if (ring.members.stream().noneMatch(member -> member.name().equals(name) && !ring.isNear(member))) { // other regions are not expected
                    table.due = Math.min(table.due, Moment.now() + Moment.SECOND);
                }
            }
        }
    }

    /** The ring shows whether the client must stay in one region, so calls wait until a node has responded once. Later reads are in the background. */
    private Ring ringFor(Request next) {
        Scope scope = next.route == Request.Route.TABLE ? next.scope.of(cluster.settings.table()) : next.scope;
        Table table = tables.computeIfAbsent(scope.table(), name -> new Table());
        if (table.isKnown) {
            if (Moment.now() >= table.due && table.claimRead()) {
                CompletableFuture.runAsync(() -> read(table, scope.until(Moment.NEVER), false), cluster.executor);
            }
            return table.ring;
        }
        try {
            if (!table.claimRead()) {
                await(table.firstRead, next);
            }
            if (!table.isKnown) {
                read(table, scope, next.isWrite());
            }
            return table.ring;
        } finally {
            table.firstRead.complete(null);
        }
    }

    /** A rejection is ignored, since the request that follows will get its own. */
    private void read(Table table, Scope scope, boolean preparesWrite) {
        var request = new Request(scope, Request.Route.RING, "GET", "/api/v1/ring");
        request.query.put("table", scope.table());
        request.preparesWrite = preparesWrite;
        Response response = new Call(cluster, request).run();
        if (response.isSuccess()) {
            take(table, new Ring(response.json()), response.node);
        }
        table.isKnown = true;
    }

    /** A local table stays in the region of the first node that has responded. */
    private synchronized void take(Table table, Ring ring, Node node) {
        node.region = ring.region;
        if (ring.isLocal && table.region != null && !table.region.equals(ring.region)) {
            return;
        }
        table.ring = ring;
        table.region = ring.isLocal && ring.spansRegions() ? ring.region : null;
        table.due = Moment.now() + RING_KEEP;
        if (cluster.settings.routes()) {
            List<Member> members = new ArrayList<>(ring.members);
            Collections.shuffle(members);
            advertised = members.stream().filter(member -> ring.isNear(member) && !member.hasLeft())
                    .sorted(Comparator.comparing(member -> !member.isAlive())).map(member -> originOf("https://" + member.client())).toList();
            advertised.forEach(Origin::nodes);
        }
    }

    private static void await(CompletableFuture<Void> event, Request request) {
        try {
            if (!event.isDone()) {
                event.get(request.scope.left(), TimeUnit.NANOSECONDS);
            }
        } catch (InterruptedException e) {
            throw Scope.interrupted(e, request.unsent());
        } catch (TimeoutException e) {
            throw new DeadlineExceededException("the deadline has passed", request.unsent());
        } catch (ExecutionException e) {
            throw new IllegalStateException(e.getCause());
        }
    }
}
