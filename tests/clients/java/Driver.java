import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import ringfort.AsyncClient;
import ringfort.Change;
import ringfort.ChangesOptions;
import ringfort.Client;
import ringfort.ClientBuilder;
import ringfort.Consistency;
import ringfort.DeadlineExceededException;
import ringfort.IncrOptions;
import ringfort.Item;
import ringfort.Keys;
import ringfort.ListOptions;
import ringfort.Lock;
import ringfort.LockOptions;
import ringfort.OpenTelemetryTracer;
import ringfort.Operation;
import ringfort.Page;
import ringfort.PageOptions;
import ringfort.QueryOptions;
import ringfort.Result;
import ringfort.RingfortException;
import ringfort.UpdateOptions;
import ringfort.WriteOptions;

/** Drives the Java client. See ../README.md. Concurrent calls use the asynchronous client, and the others the blocking one. */
public final class Driver {
    private static final Gson GSON = new GsonBuilder().serializeNulls().create();
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    private static final PrintStream OUTPUT = new PrintStream(System.out, true, UTF_8);
    private static InMemorySpanExporter spans;

    private final JsonObject call;
    private final Client store;
    private final String key;
    private final String value;

    private Driver(Client client, JsonObject call) {
        this.call = call;
        store = has(call, "deadline") ? client.withDeadline(time(call, "deadline")) : client;
        key = text("key");
        value = text("value");
    }

    private static boolean has(JsonObject json, String name) {
        return json.has(name) && !json.get(name).isJsonNull();
    }

    private static void ifGiven(JsonObject json, String name, Consumer<JsonElement> action) {
        if (has(json, name)) {
            action.accept(json.get(name));
        }
    }

    private static Duration time(JsonObject json, String name) {
        return Duration.ofNanos((long) (json.get(name).getAsDouble() * 1e9));
    }

    private String text(String name) {
        return has(call, name) && call.get(name).isJsonPrimitive() ? call.get(name).getAsString() : "";
    }

    private boolean flag(String name) {
        return has(call, name) && call.get(name).getAsBoolean();
    }

    private int number(String name) {
        return call.get(name).getAsInt();
    }

    private static void show(Object line) {
        OUTPUT.println(GSON.toJson(line));
    }

    private static String textOf(Optional<Item> item) {
        return item.map(Item::text).orElse(null);
    }

    private static String codeOf(Throwable error) {
        if (error instanceof DeadlineExceededException || error.getCause() instanceof DeadlineExceededException) {
            return "deadline";
        }
        return error instanceof RingfortException known ? known.code() : "usage";
    }

    private static List<String> codesOf(List<Result> results) {
        return results.stream().map(result -> result.error().map(Driver::codeOf).orElse("")).toList();
    }

    private WriteOptions writeOptions() {
        WriteOptions options = new WriteOptions();
        options = has(call, "w") ? options.w(number("w")) : options;
        options = has(call, "ttl") ? options.ttl(time(call, "ttl")) : options;
        options = flag("if_exists") ? options.ifExists() : options;
        return !has(call, "if_version") ? options : text("if_version").isEmpty() ? options.ifAbsent() : options.ifVersion(text("if_version"));
    }

    private IncrOptions incrOptions() {
        IncrOptions options = new IncrOptions().path(text("path"));
        return has(call, "min") ? options.min(call.get("min").getAsLong()) : options;
    }

    private ListOptions listOptions() {
        return pageOptions(new ListOptions().prefix(text("prefix")));
    }

    private QueryOptions queryOptions() {
        return pageOptions(has(call, "group") ? new QueryOptions().group(text("group")) : new QueryOptions());
    }

    private Object where() {
        return has(call, "where") ? call.get("where") : Map.of();
    }

    private static Object keysOf(Page page) {
        return Map.of("keys", page.items().stream().map(Item::key).toList(), "cursor", page.cursor().orElse(""));
    }

    private <T extends PageOptions<T>> T pageOptions(T given) {
        T options = given.cursor(text("cursor"));
        options = flag("values") ? options.values() : options;
        options = has(call, "limit") ? options.limit(number("limit")) : options;
        options = has(call, "consistency") ? options.consistency(Consistency.valueOf(text("consistency").toUpperCase(Locale.ROOT))) : options;
        return flag("reverse") ? options.reverse() : options;
    }

    private static Object lineOf(Change change) {
        if (change instanceof Change.Cursor cursor) {
            return Map.of("cursor", cursor.cursor(), "time", cursor.time().toEpochMilli());
        }
        if (change instanceof Change.ListingBegins || change instanceof Change.ListingEnds) {
            return Map.of("listing", change instanceof Change.ListingBegins ? "begin" : "end");
        }
        Item item = change instanceof Change.Updated updated ? updated.item() : null;
        String name = item == null ? ((Change.Deleted) change).key() : item.key();
        byte[] bytes = Keys.toBytes(name);
        Base64.Encoder base64 = Base64.getEncoder();
        var line = new HashMap<String, Object>(new String(bytes, UTF_8).equals(name) ? Map.of("key", name) : Map.of("key_b64", base64.encodeToString(bytes)));
        if (item == null) {
            line.put("deleted", true);
        } else if (item.siblings().size() > 1) {
            line.put("siblings", item.siblings().stream().map(one -> Map.of("value", base64.encodeToString(one))).toList());
        } else {
            line.putAll(Map.of("value", base64.encodeToString(item.value()), "version", item.version()));
        }
        return line;
    }

    private List<Object> watch(boolean isOfListing) {
        Client limited = has(call, "deadline") ? store : store.withDeadline(time(call, "timeout"));
        Stream<?> states = isOfListing ? limited.watchItems(listOptions()).map(List::size) : limited.watch(key).map(Driver::textOf);
        List<Object> seen = new ArrayList<>();
        try {
            states.forEach(seen::add);
        } catch (DeadlineExceededException e) {
            if (has(call, "deadline")) {
                throw e;
            }
        }
        return seen;
    }

    private void lock() throws IOException {
        LockOptions options = has(call, "ttl") ? new LockOptions().ttl(time(call, "ttl")) : new LockOptions();
        try (Lock lock = store.lock(key, has(call, "wait") ? options.waitAtMost(time(call, "wait")) : options)) {
            show(Map.of("fence", Long.toString(lock.fence())));
            INPUT.readLine();
        }
    }

    private CompletableFuture<Object> begin(AsyncClient async) {
        return switch (text("each")) {
            case "get" -> async.get(key, Consistency.STRONG).thenApply(Driver::textOf);
            case "get_eventual" -> async.get(key).thenApply(Driver::textOf);
            case "put" -> async.put(key, value, writeOptions()).thenApply(Item::text);
            case "query_page" -> async.queryPage(text("index"), where(), queryOptions()).thenApply(Driver::keysOf);
            case "incr" -> async.incr(key, call.get("by").getAsLong(), incrOptions()).thenApply(number -> number);
            default -> throw new UnsupportedOperationException(text("each"));
        };
    }

    private List<Object> together() {
        List<CompletableFuture<Object>> futures = IntStream.range(0, number("n")).mapToObj(at -> begin(store.async())).toList();
        return futures.stream().map(future -> future.exceptionally(error -> codeOf(error instanceof CompletionException ? error.getCause() : error)).join())
                .toList();
    }

    private static Object takeSpans() {
        var ended = spans.getFinishedSpanItems().stream().map(span -> {
            var attributes = new HashMap<String, Object>();
            span.getAttributes().forEach((name, one) -> attributes.put(name.getKey(), one));
            return Map.of("name", span.getName(), "id", span.getSpanId(), "parent", span.getParentSpanContext().isValid() ? span.getParentSpanId() : "",
                    "trace", span.getTraceId(), "attributes", attributes, "error", span.getStatus().getStatusCode() == StatusCode.ERROR);
        }).toList();
        spans.reset();
        return ended;
    }

    private Object perform() throws IOException {
        switch (text("call")) {
            case "put_json" -> store.putJson(key, call.get("value"), writeOptions());
            case "delete" -> store.delete(key, writeOptions());
            case "lock" -> lock();
            case "start_watches" -> IntStream.range(0, number("n")).forEach(at -> store.async().watch(text("prefix") + at, item -> {}));
            case "changes" -> {
                ChangesOptions options = new ChangesOptions().cursor(text("cursor")).prefix(text("prefix"));
                store.changes(flag("once") ? options.once() : options).map(Driver::lineOf).forEach(Driver::show);
            }
            default -> {
                return result();
            }
        }
        return null;
    }

    private Object result() {
        return switch (text("call")) {
            case "together" -> together();
            case "spans" -> takeSpans();
            case "get" -> textOf(store.get(key, Consistency.STRONG));
            case "get_eventual" -> textOf(store.get(key));
            case "get_json" -> store.getJson(key, Object.class, Consistency.STRONG).orElse(null);
            case "put" -> store.put(key, value, writeOptions()).text();
            case "incr" -> store.incr(key, call.get("by").getAsLong(), incrOptions());
            case "merge_patch" -> new String(store.mergePatch(key, call.get("value").toString()).orElseThrow(), UTF_8);
            case "touch" -> store.touch(key, time(call, "ttl"));
            case "append" -> store.update(key, old -> (old.map(Item::text).orElse("") + value).getBytes(UTF_8),
                    has(call, "tries") ? new UpdateOptions().tries(number("tries")) : new UpdateOptions()).text();
            case "batch" -> codesOf(store.batch(List.of(Operation.put(key, value), Operation.get("none"))));
            case "puts" -> codesOf(store.batch(IntStream.range(0, number("n")).mapToObj(at -> Operation.put(text("prefix") + at, value)).toList()));
            case "items" -> store.items(listOptions()).map(Item::key).toList();
            case "page" -> keysOf(store.page(listOptions()));
            case "query" -> store.query(text("index"), where(), queryOptions()).map(flag("values") ? Item::text : Item::key).toList();
            case "query_page" -> keysOf(store.queryPage(text("index"), where(), queryOptions()));
            case "watch" -> watch(false);
            case "watch_items" -> watch(true);
            case "delete_prefix" -> store.deletePrefix(text("prefix"));
            case "create_table" -> store.createTable(text("name"), call.getAsJsonObject("settings").asMap());
            case "drop_table" -> store.dropTable(text("name"));
            default -> throw new UnsupportedOperationException(text("call"));
        };
    }

    private Object answer() throws IOException {
        var line = new HashMap<String, Object>();
        try {
            line.put("result", perform());
        } catch (RingfortException | IllegalArgumentException e) {
            String outcome = e instanceof RingfortException known ? known.outcome().name().toLowerCase(Locale.ROOT) : "none";
            line.putAll(Map.of("error", codeOf(e), "outcome", outcome.equals("none") ? "" : outcome, "text", e.getMessage()));
        }
        return line;
    }

    private static String read(String path) {
        try {
            return Files.readString(Path.of(path));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static Client connect(JsonObject given) {
        ClientBuilder builder = Client.builder();
        ifGiven(given, "urls", urls -> builder.urls(urls.getAsJsonArray().asList().stream().map(JsonElement::getAsString).toList()));
        ifGiven(given, "token", token -> builder.token(token.getAsString()));
        ifGiven(given, "token_file", path -> builder.tokenFile(Path.of(path.getAsString())));
        ifGiven(given, "token_from", path -> builder.token(() -> read(path.getAsString())));
        ifGiven(given, "ca", path -> builder.ca(Path.of(path.getAsString())));
        ifGiven(given, "client_cert", path -> builder.clientCertificate(Path.of(path.getAsString()), Path.of(given.get("client_key").getAsString())));
        ifGiven(given, "table", name -> builder.table(name.getAsString()));
        ifGiven(given, "tries", number -> builder.tries(number.getAsInt()));
        ifGiven(given, "timeout", seconds -> builder.timeout(time(given, "timeout")));
        ifGiven(given, "max_connections", number -> builder.maxConnections(number.getAsInt()));
        ifGiven(given, "route", flag -> builder.route(flag.getAsBoolean()));
        ifGiven(given, "hedging", flag -> builder.hedging(flag.getAsBoolean()));
        ifGiven(given, "idempotency_keys", flag -> builder.idempotencyKeys(flag.getAsBoolean()));
        ifGiven(given, "traceparent", header -> builder.traceparent(header::getAsString));
        ifGiven(given, "trace", flag -> {
            spans = InMemorySpanExporter.create();
            var provider = SdkTracerProvider.builder().addSpanProcessor(SimpleSpanProcessor.create(spans)).build();
            builder.tracer(new OpenTelemetryTracer(OpenTelemetrySdk.builder().setTracerProvider(provider).build()));
        });
        return builder.build();
    }

    public static void main(String[] arguments) throws IOException {
        java.security.Security.setProperty("networkaddress.cache.ttl", "0"); // the JVM would keep each name for 30 seconds
        Client client = connect(JsonParser.parseString(arguments[0]).getAsJsonObject());
        for (String line = INPUT.readLine(); line != null; line = INPUT.readLine()) {
            show(new Driver(client, JsonParser.parseString(line).getAsJsonObject()).answer());
        }
    }
}
