package ringfort.ycsb;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.Vector;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.LongAdder;
import ringfort.Client;
import ringfort.ClientBuilder;
import ringfort.Consistency;
import ringfort.Item;
import ringfort.ListOptions;
import ringfort.RingfortException;
import ringfort.UpdateOptions;
import site.ycsb.ByteArrayByteIterator;
import site.ycsb.ByteIterator;
import site.ycsb.DB;
import site.ycsb.DBException;
import site.ycsb.Status;
import site.ycsb.workloads.CoreWorkload;

/** The YCSB binding for Ringfort; bench/README.md lists its properties. YCSB makes one instance for each thread, and all share one client. */
public final class RingfortClient extends DB {
    private static final int REPORTED_FAILURES = 10;
    private static final UpdateOptions PERSISTENT = new UpdateOptions().tries(10_000); // a Zipfian key is contended by many threads
    private static final LongAdder SCANNED = new LongAdder();
    private static final AtomicInteger FAILURES = new AtomicInteger();
    private static Client shared;
    private static int instances;

    private Client client;
    private Consistency consistency;
    private boolean writesAllFields;
    private boolean merges;
    private int groups;

    private interface Operation {
        Status run() throws IOException;
    }

    /** Ends an update whose record does not exist. */
    private static final class Missing extends RuntimeException {
        private static final long serialVersionUID = 1;
    }

    @Override
    public void init() throws DBException {
        String level = getProperties().getProperty("ringfort.consistency");
        if (level != null && !level.matches("strong|eventual")) {
            throw new DBException("ringfort.consistency must be strong or eventual");
        }
        String groupCount = getProperties().getProperty("ringfort.groups", "0");
        if (!groupCount.matches("\\d{1,9}")) {
            throw new DBException("ringfort.groups must be a number");
        }
        groups = Integer.parseInt(groupCount);
        consistency = level == null ? null : Consistency.valueOf(level.toUpperCase(Locale.ROOT));
        writesAllFields = Boolean.parseBoolean(getProperties().getProperty(CoreWorkload.WRITE_ALL_FIELDS_PROPERTY));
        merges = flag("ringfort.merge", false);
        try {
            synchronized (RingfortClient.class) {
                client = shared = shared == null ? connect() : shared;
                instances++;
            }
            // Connects now, so that the handshake is no part of the first operation's latency.
            client.table(getProperties().getProperty(CoreWorkload.TABLENAME_PROPERTY, CoreWorkload.TABLENAME_PROPERTY_DEFAULT)).get(keyOf("none"));
        } catch (IllegalArgumentException | RingfortException e) {
            throw new DBException(e.getMessage(), e);
        }
    }

    private Client connect() throws DBException {
        int threads = Integer.parseInt(getProperties().getProperty(site.ycsb.Client.THREAD_COUNT_PROPERTY, "1"));
        ClientBuilder builder = Client.builder().maxConnections(threads).idempotencyKeys(flag("ringfort.idempotency", true));
        property("ringfort.urls").ifPresent(builder::urls);
        property("ringfort.token").ifPresent(builder::token);
        property("ringfort.ca").map(Path::of).ifPresent(builder::ca);
        return builder.build();
    }

    @Override
    public void cleanup() {
        synchronized (RingfortClient.class) {
            if (--instances == 0) {
                shared.close();
                shared = null;
                if (SCANNED.sum() != 0) { // YCSB does not look at what a scan returns
                    System.out.println("[SCAN], Records, " + SCANNED.sum());
                }
            }
        }
    }

    @Override
    public Status read(String table, String key, Set<String> fields, Map<String, ByteIterator> result) {
        return perform(() -> {
            Optional<Item> item = consistency == null ? client.table(table).get(keyOf(key)) : client.table(table).get(keyOf(key), consistency);
            if (item.isEmpty()) {
                return Status.NOT_FOUND;
            }
            result.putAll(select(item.get().value(), fields));
            return Status.OK;
        });
    }

    @Override
    public Status insert(String table, String key, Map<String, ByteIterator> values) {
        return perform(() -> {
            client.table(table).put(keyOf(key), Records.encode(bytesOf(values)));
            return Status.OK;
        });
    }

    /** Without merging, it replaces some fields by a read-modify-write, which keeps what other clients write to the other fields meanwhile. */
    @Override
    public Status update(String table, String key, Map<String, ByteIterator> values) {
        if (writesAllFields || merges) {
            return insert(table, key, values);
        }
        Map<String, byte[]> changed = bytesOf(values);
        return perform(() -> {
            client.table(table).update(keyOf(key), item -> withFields(item.orElseThrow(Missing::new), changed), PERSISTENT);
            return Status.OK;
        });
    }

    @Override
    public Status delete(String table, String key) {
        return perform(() -> {
            client.table(table).delete(keyOf(key));
            return Status.OK;
        });
    }

    @Override
    public Status scan(String table, String start, int count, Set<String> fields, Vector<HashMap<String, ByteIterator>> result) {
        if (groups == 0) {
            report("scans need ringfort.groups, and a table with key_groups");
            return Status.NOT_IMPLEMENTED;
        }
        return perform(() -> {
            for (Item item : client.table(table).items(new ListOptions().prefix(prefixOf(start)).start(keyOf(start)).values().limit(count)).toList()) {
                result.add(select(item.value(), fields));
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

    private static byte[] withFields(Item item, Map<String, byte[]> changed) {
        try {
            Map<String, byte[]> fields = Records.decode(item.value());
            fields.putAll(changed);
            return Records.encode(fields);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private Optional<String> property(String name) {
        return Optional.ofNullable(getProperties().getProperty(name));
    }

    private boolean flag(String property, boolean fallback) throws DBException {
        String value = getProperties().getProperty(property, String.valueOf(fallback));
        if (!value.matches("true|false")) {
            throw new DBException(property + " must be true or false");
        }
        return Boolean.parseBoolean(value);
    }

    private String keyOf(String key) {
        return prefixOf(key) + key;
    }

    /** The key's group and the delimiter. */
    private String prefixOf(String key) {
        return groups == 0 ? "" : Math.floorMod(key.hashCode(), groups) + "/";
    }

    private static Map<String, byte[]> bytesOf(Map<String, ByteIterator> values) {
        Map<String, byte[]> fields = new HashMap<>();
        values.forEach((name, value) -> fields.put(name, value.toArray()));
        return fields;
    }

    private static Status perform(Operation operation) {
        try {
            return operation.run();
        } catch (Missing _) {
            return Status.NOT_FOUND;
        } catch (RingfortException e) {
            report(e.getMessage());
            return switch (e.status()) {
                case 401, 403 -> Status.FORBIDDEN;
                case 429, 503 -> Status.SERVICE_UNAVAILABLE;
                default -> Status.ERROR;
            };
        } catch (IOException | UncheckedIOException e) {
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
