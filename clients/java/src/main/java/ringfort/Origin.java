package ringfort;

import java.net.Inet4Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.MalformedURLException;
import java.net.URI;
import java.net.URL;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/** A URL, and a node for each address of its host. The name is resolved in the background, so that a slow DNS server delays no call. */
final class Origin {
    private static final long KEEP = 30 * Moment.SECOND;

    /** For TLS: without brackets or a final dot. */
    final String host;
    final int port;
    /** For the Host header. */
    final String authority;
    /** Precedes the path of each request, for a gateway. */
    final String basePath;
    private final String name;
    private final Executor executor;
    private volatile List<Node> nodes = List.of();
    private volatile UnknownHostException failure;
    private volatile long due;
    private CompletableFuture<Void> lookup = CompletableFuture.completedFuture(null);

    Origin(String text, Executor executor) {
        URL url = parse(text);
        name = url.getHost();
        host = name.replaceAll("^\\[|[\\].]$", "");
        port = url.getPort() < 0 ? url.getDefaultPort() : url.getPort();
        authority = name + ":" + port;
        basePath = url.getPath();
        this.executor = executor;
    }

    /** A URI alone would not do, because it has no host if the name has an underscore, as in Docker Compose. */
    private static URL parse(String text) {
        try {
            URL url = URI.create(text).toURL();
            if (url.getProtocol().equals("https") && !url.getHost().isEmpty() && url.getPort() <= 65535) {
                return url;
            }
        } catch (MalformedURLException | IllegalArgumentException e) {
            throw invalid(); // the cause would quote the text, which may be a misplaced token
        }
        throw invalid();
    }

    static IllegalArgumentException invalid() {
        return new IllegalArgumentException("the URLs of nodes look like https://host:7443");
    }

    /** Returns the last known nodes, which may be none. */
    List<Node> nodes() {
        if (Moment.now() >= due) {
            resolve();
        }
        return nodes;
    }

    /** Returns why the last lookup failed, or null. */
    UnknownHostException failure() {
        return failure;
    }

    /** Makes the next use resolve the name again, but not more than once a second. */
    synchronized void expire() {
        due = nodes.isEmpty() ? 0 : Math.min(due, Moment.now() + Moment.SECOND);
    }

    /** Starts a lookup unless one is running, and returns it. */
    synchronized CompletableFuture<Void> resolve() {
        if (lookup.isDone()) {
            due = Moment.now() + KEEP;
            lookup = CompletableFuture.runAsync(this::look, executor);
        }
        return lookup;
    }

    synchronized boolean isResolving() {
        return !lookup.isDone();
    }

    /** Known nodes keep their state and their order. One address family comes first, so that a hedge goes to another machine. */
    private void look() {
        try {
            List<InetAddress> addresses = new ArrayList<>(Arrays.asList(InetAddress.getAllByName(name)));
            boolean prefersIpv4 = addresses.get(0) instanceof Inet4Address;
            Collections.shuffle(addresses);
            List<Node> found = new ArrayList<>(nodes);
            found.removeIf(node -> !addresses.contains(node.address.getAddress()));
            for (InetAddress address : addresses) {
                if (found.stream().noneMatch(node -> node.address.getAddress().equals(address))) {
                    found.add(new Node(this, new InetSocketAddress(address, port)));
                }
            }
            found.sort(Comparator.comparing(node -> node.address.getAddress() instanceof Inet4Address != prefersIpv4));
            nodes = List.copyOf(found);
            failure = null;
        } catch (UnknownHostException e) {
            failure = e;
            due = Moment.now() + Moment.SECOND;
        }
    }
}
