package ringfort;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/** Configures a {@link Client}. What is not set comes from the same environment variables as for the command line. */
public final class ClientBuilder {
    /** The settings that a client uses after it was built. {@code traceparent} and {@code tracer} may be null. */
    record Settings(String table, int tries, long timeout, int maxConnections, boolean routes, boolean sendsKeys, boolean sendsStamps, boolean hedges,
            Supplier<String> traceparent, Tracer tracer) {}

    private List<String> urls;
    private Supplier<String> token;
    private Path tokenFile;
    private Path ca;
    private Path certificate;
    private Path key;
    private SSLContext sslContext;
    private String table = "default";
    private int tries = 5;
    private Duration timeout = Duration.ofSeconds(10);
    private int maxConnections = 64;
    private boolean routes;
    private boolean sendsKeys = true;
    private boolean sendsStamps = true;
    private boolean hedges = true;
    private Supplier<String> traceparent;
    private Tracer tracer;

    ClientBuilder() {}

    /** Sets nodes of the cluster, such as {@code https://db:7443}. Default: RINGFORT_URL and RINGFORT_URLS, or https://127.0.0.1:7443. */
    public ClientBuilder urls(String... nodes) {
        return urls(Arrays.asList(nodes));
    }

    /** The same for a collection. */
    public ClientBuilder urls(Collection<String> nodes) {
        urls = split(String.join(",", nodes));
        return this;
    }

    /** Sets the bearer token. Default: RINGFORT_TOKEN, unless another credential is given. */
    public ClientBuilder token(String secret) {
        String checked = Credentials.checkToken(secret);
        return token(() -> checked);
    }

    /** Sets a function that returns the current token. It is called for each request and after a 401, so it should cache the token. */
    public ClientBuilder token(Supplier<String> source) {
        token = Objects.requireNonNull(source);
        return this;
    }

    /** Sets a file with the token. It is read again when it changes. */
    public ClientBuilder tokenFile(Path file) {
        tokenFile = Objects.requireNonNull(file);
        return this;
    }

    /** Sets a PEM file with the cluster's CA certificates. It is read again when it changes. Default: RINGFORT_CA, or the JVM's CAs. */
    public ClientBuilder ca(Path file) {
        ca = Objects.requireNonNull(file);
        return this;
    }

    /**
     * Sets the PEM files of a client certificate that grants a role, which may be one file. They are read again when they change.
     * Default: RINGFORT_CLIENT_CERT and RINGFORT_CLIENT_KEY, unless another credential is given.
     */
    public ClientBuilder clientCertificate(Path certificateFile, Path keyFile) {
        certificate = Objects.requireNonNull(certificateFile);
        key = Objects.requireNonNull(keyFile);
        return this;
    }

    /** Sets the TLS context, for certificates in a key store. It takes the place of the CA file and the client certificate. */
    public ClientBuilder sslContext(SSLContext context) {
        sslContext = Objects.requireNonNull(context);
        return this;
    }

    /** Sets the table that the client uses. Default: {@code default}. */
    public ClientBuilder table(String name) {
        table = Objects.requireNonNull(name);
        return this;
    }

    /** Sets the maximum number of attempts of a request. Default: 5. */
    public ClientBuilder tries(int number) {
        tries = Options.positive(number, "tries");
        return this;
    }

    /** Sets the time limit of each attempt. Default: 10 seconds. {@link Client#withDeadline} limits a whole call. */
    public ClientBuilder timeout(Duration limit) {
        timeout = Options.positive(limit, "the timeout");
        return this;
    }

    /** Sets how many requests may be in flight, while others wait in a queue. Watches and lock renewals do not count. Default: 64. */
    public ClientBuilder maxConnections(int number) {
        maxConnections = Options.positive(number, "maxConnections");
        return this;
    }

    /** Also sends requests to the addresses that the cluster advertises, so that each goes to a replica of its key. Default: false. */
    public ClientBuilder route(boolean isEnabled) {
        routes = isEnabled;
        return this;
    }

    /** Without idempotency keys, a write that may have been applied fails instead of being retried. Default: true. */
    public ClientBuilder idempotencyKeys(boolean isEnabled) {
        sendsKeys = isEnabled;
        return this;
    }

    /** Without client timestamps, a write costs twice as much, but learns its outcome even if a replica fails during it. Default: true. */
    public ClientBuilder stamps(boolean isEnabled) {
        sendsStamps = isEnabled;
        return this;
    }

    /** Without hedged requests, a call waits for its node until the timeout before it tries another one. Default: true. */
    public ClientBuilder hedging(boolean isEnabled) {
        hedges = isEnabled;
        return this;
    }

    /** Sets a function that returns the header of W3C Trace Context for a call, or null. Nodes put its trace id into their errors and logs. */
    public ClientBuilder traceparent(Supplier<String> source) {
        traceparent = Objects.requireNonNull(source);
        return this;
    }

    /** Creates a span for each request and attempt. */
    public ClientBuilder tracer(Tracer hook) {
        tracer = Objects.requireNonNull(hook);
        return this;
    }

    /**
     * Returns a client, which connects with its first request.
     *
     * @throws IllegalArgumentException if a setting is invalid, or a file cannot be used
     */
    public Client build() {
        var settings = new Settings(table, tries, Moment.nanos(timeout), maxConnections, routes, sendsKeys, sendsStamps, hedges, traceparent, tracer);
        return new Client(new Cluster(settings, urls != null ? urls : urlsOfEnvironment(), credentials()));
    }

    private Credentials credentials() {
        if (token != null && tokenFile != null) {
            throw new IllegalArgumentException("give a token or a token file, not both");
        }
        if (sslContext != null && (ca != null || certificate != null)) {
            throw new IllegalArgumentException("give an SSLContext or certificate files, not both");
        }
        boolean hasCredential = token != null || tokenFile != null || certificate != null;
        Supplier<String> tokens = token;
        if (!hasCredential) {
            String secret = Credentials.checkToken(variable("TOKEN").orElse(""));
            tokens = () -> secret;
        }
        if (sslContext != null) {
            return new Credentials(tokens, tokenFile, sslContext);
        }
        Path caFile = ca != null ? ca : file("CA");
        return new Credentials(tokens, tokenFile,
                hasCredential ? new TlsFiles(caFile, certificate, key) : new TlsFiles(caFile, file("CLIENT_CERT"), file("CLIENT_KEY")));
    }

    private static Optional<String> variable(String name) {
        return Optional.ofNullable(System.getenv("RINGFORT_" + name)).filter(value -> !value.isEmpty());
    }

    private static Path file(String name) {
        return variable(name).map(Path::of).orElse(null);
    }

    /** Splits a list at commas and white space, and shuffles it to spread clients over the nodes. */
    private static List<String> split(String list) {
        var found = new ArrayList<>(Arrays.stream(list.split("[,\\s]+")).filter(url -> !url.isEmpty()).map(url -> url.replaceAll("/+$", "")).toList());
        Collections.shuffle(found);
        return found;
    }

    /** Ignores a RINGFORT_URLS that lacks RINGFORT_URL, since it may be left over from another cluster. */
    private static List<String> urlsOfEnvironment() {
        List<String> all = split(variable("URLS").orElse(""));
        var found = new LinkedHashSet<>(split(variable("URL").or(() -> variable("URLS")).orElse("https://127.0.0.1:7443")));
        if (all.containsAll(found)) {
            found.addAll(all);
        }
        return List.copyOf(found);
    }
}
