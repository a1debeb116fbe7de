package ringfort.ycsb;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.URLEncoder;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.Vector;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.LongAdder;
import org.apache.hc.client5.http.config.ConnectionConfig;
import org.apache.hc.client5.http.impl.classic.CloseableHttpClient;
import org.apache.hc.client5.http.impl.classic.HttpClients;
import org.apache.hc.client5.http.impl.io.PoolingHttpClientConnectionManagerBuilder;
import org.apache.hc.client5.http.ssl.DefaultClientTlsStrategy;
import org.apache.hc.core5.http.ContentType;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.HttpStatus;
import org.apache.hc.core5.http.io.support.ClassicRequestBuilder;
import org.apache.hc.core5.io.CloseMode;
import org.codehaus.jackson.JsonNode;
import org.codehaus.jackson.map.ObjectMapper;
import site.ycsb.ByteArrayByteIterator;
import site.ycsb.ByteIterator;
import site.ycsb.DB;
import site.ycsb.DBException;
import site.ycsb.Status;
import site.ycsb.workloads.CoreWorkload;

/**
 * The YCSB binding for Ringfort; bench/README.md lists its properties. YCSB makes one instance for each thread, and each has one
 * connection to one node. A failed request is not repeated, so that YCSB counts it.
 */
public final class RingfortClient extends DB {
    private static final int TIMEOUT_SECONDS = 30;
    private static final int REPORTED_FAILURES = 10;
    private static final int TIME_KEPT_SECONDS = 60;
    private static final int PAGE_MAX = 1000;
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final LongAdder SCANNED = new LongAdder();
    private static final AtomicInteger INSTANCES = new AtomicInteger();
    private static final AtomicInteger FAILURES = new AtomicInteger();

    private CloseableHttpClient http;
    private String url;
    private String token;
    private String readQuery;
    private boolean writesAllFields;
    private boolean merges;
    private boolean sendsKeys;
    private int groups;
    private long nodeMicros; // the last Ringfort-Time, or 0. A run of YCSB has one table
    private long notedNanos;
    private long lastStamp;

    private record Answer(int code, String etag, byte[] body) {}

    private interface Operation {
        Status run() throws IOException;
    }

    @Override
    public void init() throws DBException {
        String urls = setting("ringfort.urls", "RINGFORT_URL");
        if (urls == null || !urls.matches("https://[^,\\s]+(,\\s*https://[^,\\s]+)*")) {
            throw new DBException("ringfort.urls must be a list such as https://a:7443,https://b:7443");
        }
        String consistency = getProperties().getProperty("ringfort.consistency");
        if (consistency != null && !consistency.matches("strong|eventual")) {
            throw new DBException("ringfort.consistency must be strong or eventual");
        }
        String groupCount = getProperties().getProperty("ringfort.groups", "0");
        if (!groupCount.matches("\\d{1,9}")) {
            throw new DBException("ringfort.groups must be a number");
        }
        groups = Integer.parseInt(groupCount);
        String[] nodes = urls.split("/?,\\s*|/$");
        url = nodes[INSTANCES.getAndIncrement() % nodes.length];
        token = setting("ringfort.token", "RINGFORT_TOKEN");
        readQuery = consistency == null ? "" : "?consistency=" + consistency;
        writesAllFields = Boolean.parseBoolean(getProperties().getProperty(CoreWorkload.WRITE_ALL_FIELDS_PROPERTY));
        merges = flag("ringfort.merge", false);
        sendsKeys = flag("ringfort.idempotency", true);
        http = HttpClients.createMinimal(PoolingHttpClientConnectionManagerBuilder.create()
                .setTlsSocketStrategy(new DefaultClientTlsStrategy(Tls.trusting(setting("ringfort.ca", "RINGFORT_CA"))))
                .setDefaultConnectionConfig(ConnectionConfig.custom()
                        .setConnectTimeout(TIMEOUT_SECONDS, TimeUnit.SECONDS)
                        .setSocketTimeout(TIMEOUT_SECONDS, TimeUnit.SECONDS)
                        .build())
                .build());
        try { // connects now, so that the handshake is no part of the first operation's latency
            send(ClassicRequestBuilder.get(url + "/health/live"));
        } catch (IOException e) {
            throw new DBException("cannot reach " + url, e);
        }
    }

    @Override
    public void cleanup() {
        http.close(CloseMode.GRACEFUL);
        if (INSTANCES.decrementAndGet() == 0 && SCANNED.sum() != 0) { // YCSB does not look at what a scan returns
            System.out.println("[SCAN], Records, " + SCANNED.sum());
        }
    }

    @Override
    public Status read(String table, String key, Set<String> fields, Map<String, ByteIterator> result) {
        return perform(() -> {
            Answer answer = send(ClassicRequestBuilder.get(item(table, key) + readQuery));
            if (answer.code() == HttpStatus.SC_OK) {
                result.putAll(select(answer.body(), fields));
            }
            return status(answer);
        });
    }

    @Override
    public Status insert(String table, String key, Map<String, ByteIterator> values) {
        return perform(() -> status(write(put(item(table, key), bytesOf(values)))));
    }

    @Override
    public Status update(String table, String key, Map<String, ByteIterator> values) {
        return writesAllFields || merges ? insert(table, key, values) : perform(() -> change(item(table, key), bytesOf(values)));
    }

    @Override
    public Status delete(String table, String key) {
        return perform(() -> status(write(ClassicRequestBuilder.delete(item(table, key)))));
    }

    @Override
    public Status scan(String table, String start, int count, Set<String> fields, Vector<HashMap<String, ByteIterator>> result) {
        if (groups == 0) {
            report("scans need ringfort.groups, and a table with key_groups");
            return Status.NOT_IMPLEMENTED;
        }
        String range = items(table) + "?values=true&prefix=" + escape(prefixOf(start)) + "&start=" + escape(prefixOf(start) + start);
        return perform(() -> {
            String cursor = "";
            while (cursor != null && result.size() < count) {
                Answer answer = send(ClassicRequestBuilder.get(range + "&limit=" + Math.min(count - result.size(), PAGE_MAX) + cursor));
                if (answer.code() != HttpStatus.SC_OK) {
                    return status(answer);
                }
                JsonNode page = JSON.readTree(answer.body());
                for (JsonNode item : page.path("items")) {
                    result.add(select(Base64.getDecoder().decode(item.path("value").asText()), fields));
                }
                cursor = page.has("cursor") ? "&cursor=" + escape(page.get("cursor").asText()) : null;
            }
            SCANNED.add(result.size());
            return Status.OK;
        });
    }

    private static HashMap<String, ByteIterator> select(byte[] value, Set<String> fields) throws IOException {
        HashMap<String, ByteIterator> selected = new HashMap<>();
        Records.decode(value).forEach((name, bytes) -> {
            if (fields == null || fields.contains(name)) {
                selected.put(name, new ByteArrayByteIterator(bytes));
            }
        });
        return selected;
    }

    /** Replaces some fields. The condition keeps what other clients write to the other fields meanwhile. */
    private Status change(String item, Map<String, byte[]> changed) throws IOException {
        long start = System.nanoTime();
        Answer written;
        do {
            Answer read = send(ClassicRequestBuilder.get(item + "?consistency=strong"));
            if (read.code() != HttpStatus.SC_OK) {
                return status(read);
            }
            Map<String, byte[]> fields = Records.decode(read.body());
            fields.putAll(changed);
            written = send(put(item, fields).addHeader("If-Match", read.etag()));
        } while (written.code() == HttpStatus.SC_PRECONDITION_FAILED
                && System.nanoTime() - start < TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS));
        return status(written);
    }

    private String setting(String property, String variable) {
        return getProperties().getProperty(property, System.getenv(variable));
    }

    private boolean flag(String property, boolean fallback) throws DBException {
        String value = getProperties().getProperty(property, String.valueOf(fallback));
        if (!value.matches("true|false")) {
            throw new DBException(property + " must be true or false");
        }
        return Boolean.parseBoolean(value);
    }

    private String item(String table, String key) {
        return items(table) + "/" + escape(prefixOf(key) + key);
    }

    private String items(String table) {
        return url + "/api/v1/tables/" + escape(table) + "/items";
    }

    /** The key's group and the delimiter. */
    private String prefixOf(String key) {
        return groups == 0 ? "" : Math.floorMod(key.hashCode(), groups) + "/";
    }

    private static String escape(String segment) {
        return URLEncoder.encode(segment, UTF_8).replace("+", "%20");
    }

    private static Map<String, byte[]> bytesOf(Map<String, ByteIterator> values) {
        Map<String, byte[]> fields = new HashMap<>();
        values.forEach((name, value) -> fields.put(name, value.toArray()));
        return fields;
    }

    private static ClassicRequestBuilder put(String item, Map<String, byte[]> fields) throws IOException {
        return ClassicRequestBuilder.put(item).setEntity(Records.encode(fields), ContentType.APPLICATION_OCTET_STREAM);
    }

    /** Writes as the shipped clients do: with an idempotency key, and with a stamp if the table has offered its time. */
    private Answer write(ClassicRequestBuilder request) throws IOException {
        if (!sendsKeys) {
            return send(request);
        }
        request.addHeader("Idempotency-Key", UUID.randomUUID().toString());
        long sinceMicros = (System.nanoTime() - notedNanos) / 1000;
        if (nodeMicros != 0 && sinceMicros < TimeUnit.SECONDS.toMicros(TIME_KEPT_SECONDS)) {
            lastStamp = Math.max(nodeMicros + sinceMicros, lastStamp + 1);
            Answer answer = send(request.addHeader("Ringfort-Stamp", Long.toString(lastStamp)));
            if (answer.code() != HttpStatus.SC_CONFLICT || !new String(answer.body(), UTF_8).contains("\"RF-STAMP-PASSED\"")) {
                return answer;
            }
            request.removeHeaders("Ringfort-Stamp");
        }
        return send(request);
    }

    private Answer send(ClassicRequestBuilder request) throws IOException {
        if (token != null) {
            request.setHeader("Authorization", "Bearer " + token);
        }
        return http.execute(request.build(), response -> {
            Header time = response.getFirstHeader("Ringfort-Time");
            if (time != null) {
                nodeMicros = Long.parseLong(time.getValue());
                notedNanos = System.nanoTime();
            }
            Header etag = response.getFirstHeader("ETag");
            byte[] body = response.getEntity() == null ? new byte[0] : response.getEntity().getContent().readAllBytes();
            return new Answer(response.getCode(), etag == null ? null : etag.getValue(), body);
        });
    }

    private static Status status(Answer answer) {
        if (answer.code() / 100 == 2) {
            return Status.OK;
        }
        String problem = new String(answer.body(), UTF_8);
        if (answer.code() == HttpStatus.SC_NOT_FOUND && problem.contains("\"RF-ITEM-NOT-FOUND\"")) {
            return Status.NOT_FOUND;
        }
        report(answer.code() + " " + problem.strip());
        return switch (answer.code()) {
            case HttpStatus.SC_UNAUTHORIZED, HttpStatus.SC_FORBIDDEN -> Status.FORBIDDEN;
            case HttpStatus.SC_TOO_MANY_REQUESTS, HttpStatus.SC_SERVICE_UNAVAILABLE -> Status.SERVICE_UNAVAILABLE;
            default -> Status.ERROR;
        };
    }

    private static Status perform(Operation operation) {
        try {
            return operation.run();
        } catch (IOException e) {
            report(e.toString());
            return Status.ERROR;
        }
    }

    /** YCSB only counts failures, so the first ones are printed with their reasons. */
    private static void report(String reason) {
        if (FAILURES.incrementAndGet() <= REPORTED_FAILURES) {
            System.err.println("ringfort: " + reason);
        }
    }
}
