import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import ringfort.Client;
import ringfort.Consistency;
import ringfort.Keys;
import ringfort.ListOptions;
import ringfort.RingfortException;

/** The Java side of test_java_client.py. The argument names a check, which prints what it observes. */
public final class Checks {
    private Checks() {}

    private static void show(Runnable call) {
        try {
            call.run();
            System.out.println("ok");
        } catch (RuntimeException thrown) {
            Throwable error = thrown instanceof CompletionException ? thrown.getCause() : thrown;
            System.out.println(error.getClass().getSimpleName() + (error instanceof RingfortException known ? " " + known.outcome() : ""));
        }
    }

    private static void binaryKeys(Client store) {
        for (String hex : List.of("622fff00", "622fc3a4", "622fc3", "622feda080", "622ff09f9880")) {
            store.put(Keys.fromBytes(HexFormat.of().parseHex(hex)), hex);
        }
        store.items(new ListOptions().prefix("b/")).forEach(item ->
                System.out.println(HexFormat.of().formatHex(Keys.toBytes(item.key())) + " " + store.get(item.key(), Consistency.STRONG).orElseThrow().text()));
    }

    private static void badArguments(Client store) {
        show(() -> store.put("\ud800", "v"));
        show(() -> store.put("k", "\ud800"));
        show(() -> store.patch("k", ""));
        show(() -> store.async().put("\ud800", "v").join());
        show(() -> Client.builder().urls("http://127.0.0.1:1").build());
        show(() -> Client.builder().token("a\r\nb").build());
        show(() -> Client.builder().ca(Path.of("missing.crt")).build());
        store.close();
        show(() -> store.put("k", "v"));
    }

    /** The test holds requests for the key "held", and sends a line when one has arrived. The pool has one place. */
    private static void cancellation(Client store) throws Exception {
        var held = store.async().put("held", "v");
        System.in.read();
        show(() -> store.withDeadline(Duration.ofMillis(100)).async().put("queued", "v").join());
        held.cancel(true);
        show(() -> store.async().put("after", "v").join());

        var blocked = new Thread(() -> {
            show(() -> store.put("held", "v"));
            System.out.println(Thread.currentThread().isInterrupted());
        });
        blocked.start();
        System.in.read();
        blocked.interrupt();
        blocked.join();
        show(() -> store.put("after", "v"));
    }

    /** Returns false if the condition does not hold within 30 seconds. That is less than the time for which an open client keeps idle threads. */
    private static boolean until(BooleanSupplier condition) {
        long began = System.nanoTime();
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() - began > TimeUnit.SECONDS.toNanos(30)) {
                return false;
            }
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(10));
        }
        return true;
    }

    private static boolean haveThreadsEnded() {
        return Thread.getAllStackTraces().keySet().stream().noneMatch(thread -> thread.getName().equals("ringfort"));
    }

    /** The test sends a line when the last response has stalled. */
    private static void stalledBody(Client store) throws Exception {
        System.out.println(store.get("prompt").orElseThrow().text());
        System.out.println(store.get("paused").orElseThrow().text());
        var blocked = new Thread(() -> show(() -> store.get("stalled")));
        blocked.setDaemon(true);
        blocked.start();
        System.in.read();
        blocked.interrupt();
        until(() -> !blocked.isAlive());
    }

    /** The test throttles writes, and sends a line when one has arrived. */
    private static void close(Client store) throws Exception {
        store.async().get("none").join();
        var throttled = store.async().put("throttled", "v");
        System.in.read();
        Thread.sleep(500); // time for the call to reach its backoff; it must also end if it has not
        store.close();
        System.out.println("call has ended: " + until(throttled::isCompletedExceptionally));
        System.out.println("threads have ended: " + until(Checks::haveThreadsEnded));
    }

    @SuppressWarnings("unchecked")
    private static <E extends Exception> byte[] throwUndeclared(Exception error) throws E {
        throw (E) error;
    }

    private static void checkedException(Client store) {
        show(() -> store.async().update("none", old -> throwUndeclared(new IOException())).orTimeout(30, TimeUnit.SECONDS).join());
    }

    /** The listing has one page, so only the cancellation can keep its second item from the consumer. */
    private static void ignoredInterrupt(Client store) {
        store.put("ignored/1", "v");
        store.put("ignored/2", "v");
        var seen = new AtomicInteger();
        var listing = store.async().items(new ListOptions().prefix("ignored/").consistency(Consistency.STRONG), item -> {
            if (seen.incrementAndGet() == 1) {
                until(Thread::interrupted);
            }
        });
        until(() -> seen.get() != 0);
        listing.cancel(true);
        store.close();
        until(Checks::haveThreadsEnded);
        System.out.println(seen);
    }

    private static SSLContext trust() throws Exception {
        KeyStore trusted = KeyStore.getInstance("PKCS12");
        trusted.load(null, null);
        try (var pem = Files.newInputStream(Path.of(System.getenv("RINGFORT_CA")))) {
            trusted.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
        }
        var managers = TrustManagerFactory.getInstance("PKIX");
        managers.init(trusted);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, managers.getTrustManagers(), null);
        return context;
    }

    /** The JDK's client uses one HTTP/2 connection. The requests are long polls, so they are open at the same time. */
    private static void jdkClient() throws Exception {
        HttpClient http = HttpClient.newBuilder().sslContext(trust()).build();
        var item = URI.create(System.getenv("RINGFORT_URL") + "/api/v1/tables/default/items/awaited");
        var request = HttpRequest.newBuilder(item).header("Authorization", "Bearer " + System.getenv("RINGFORT_TOKEN"));
        System.out.println(http.send(request.build(), HttpResponse.BodyHandlers.discarding()).version());
        var watch = request.copy().uri(URI.create(item + "?wait=3s&after=none")).build();
        var responses = IntStream.range(0, 1000).mapToObj(i -> http.sendAsync(watch, HttpResponse.BodyHandlers.discarding())).toList();
        System.out.println(responses.stream().map(CompletableFuture::join).collect(Collectors.groupingBy(HttpResponse::statusCode, Collectors.counting())));
    }

    public static void main(String[] arguments) throws Exception {
        try (Client store = Client.builder().maxConnections(1).hedging(false).timeout(Duration.ofMinutes(10)).build()) {
            switch (arguments[0]) {
                case "binary-keys" -> binaryKeys(store);
                case "bad-arguments" -> badArguments(store);
                case "cancellation" -> cancellation(store);
                case "stalled-body" -> stalledBody(store);
                case "close" -> close(store);
                case "checked-exception" -> checkedException(store);
                case "ignored-interrupt" -> ignoredInterrupt(store);
                case "ssl-context" -> Client.builder().sslContext(trust()).build().put("trusted", "v");
                case "jdk-client" -> jdkClient();
                default -> throw new IllegalArgumentException(arguments[0]);
            }
        }
    }
}
