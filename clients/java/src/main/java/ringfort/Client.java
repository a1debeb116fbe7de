package ringfort;

import java.time.Duration;
import java.util.Collection;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/**
 * A blocking client for one table. It is thread-safe, so create one and share it. {@link #async} has the same calls with futures.
 *
 * <p>A request that fails or is slow is also sent to another node where that is safe. A call that fails throws a {@link RingfortException}, and
 * so does one whose thread is interrupted. Invalid arguments throw an {@link IllegalArgumentException}.
 */
public final class Client implements AutoCloseable {
    final Cluster cluster;
    private final String table;
    /** The time limit of each call. */
    private final long limit;
    /** The scope of a call that {@link AsyncClient} has already begun, or null. */
    private final Scope begun;

    Client(Cluster cluster) {
        this(cluster, cluster.settings.table(), Moment.NEVER, null);
    }

    private Client(Cluster cluster, String table, long limit, Scope begun) {
        this.cluster = cluster;
        this.table = table;
        this.limit = limit;
        this.begun = begun;
    }

    /** Returns a builder. Without further settings, it uses the environment variables of the command line. */
    public static ClientBuilder builder() {
        return new ClientBuilder();
    }

    /** Returns a client for another table. It shares the connections of this one. */
    public Client table(String name) {
        return new Client(cluster, Objects.requireNonNull(name), limit, null);
    }

    /**
     * Returns a client whose calls each have this time limit, including their retries and the wait for a connection. For a stream, it covers all
     * elements. The client shares the connections of this one.
     */
    public Client withDeadline(Duration time) {
        return new Client(cluster, table, Moment.nanos(time), null);
    }

    /** Returns the asynchronous form of this client, with the same table and deadline. */
    public AsyncClient async() {
        return new AsyncClient(this);
    }

    // ---- Single items

    /** Reads an item with the table's consistency level, which is eventual by default. */
    public Optional<Item> get(String key) {
        return single().get(key, null);
    }

    /** Reads an item. */
    public Optional<Item> get(String key, Consistency consistency) {
        return single().get(key, Objects.requireNonNull(consistency));
    }

    /** Reads an item, and parses its value as {@link Item#json} does. */
    public <T> Optional<T> getJson(String key, Class<T> type, Consistency consistency) {
        return get(key, consistency).map(item -> item.json(type));
    }

    /** Stores a value, and returns the item with its new version. */
    public Item put(String key, byte[] value) {
        return put(key, value, WriteOptions.NONE);
    }

    /** Stores a value, and returns the item with its new version. */
    public Item put(String key, byte[] value, WriteOptions options) {
        return single().write(key, Objects.requireNonNull(value), options);
    }

    /** Stores a text as UTF-8. */
    public Item put(String key, String value) {
        return put(key, value, WriteOptions.NONE);
    }

    /** Stores a text as UTF-8. */
    public Item put(String key, String value, WriteOptions options) {
        return put(key, Keys.encodeValue(value), options);
    }

    /** Stores an object as JSON, with Gson. */
    public Item putJson(String key, Object value) {
        return putJson(key, value, WriteOptions.NONE);
    }

    /** Stores an object as JSON, with Gson. */
    public Item putJson(String key, Object value, WriteOptions options) {
        return put(key, Json.MAPPER.toJson(value), options);
    }

    /** Deletes the item, if there is one. */
    public void delete(String key) {
        delete(key, WriteOptions.NONE);
    }

    /** Deletes the item, if there is one. */
    public void delete(String key, WriteOptions options) {
        single().write(key, null, options);
    }

    /**
     * Performs a read-modify-write with optimistic locking. It stores what {@code change} returns, and starts again if another client wrote first,
     * so the function may be called several times.
     */
    public Item update(String key, Function<Optional<Item>, byte[]> change) {
        return update(key, change, UpdateOptions.NONE);
    }

    /** The same with options. */
    public Item update(String key, Function<Optional<Item>, byte[]> change, UpdateOptions options) {
        return single().update(key, change, options);
    }

    // ---- Atomic updates, which the nodes perform

    /**
     * Applies a JSON Patch, which may also use {@code incr}, {@code init} and {@code absent}, and returns the new value. Retries never apply it twice.
     *
     * @throws RefusedException if the patch cannot be applied
     */
    public Optional<byte[]> patch(String key, String patch) {
        return patch(key, patch, PatchOptions.NONE);
    }

    /** The same with options. The result is empty if they ask for no value, or for one that does not exist. */
    public Optional<byte[]> patch(String key, String patch, PatchOptions options) {
        return single().patch(key, Items.JSON_PATCH, encodePatch(patch), options);
    }

    /** Applies a JSON Merge Patch (RFC 7396) as {@link #patch} does. It sets the members of the document, and removes those that are null. */
    public Optional<byte[]> mergePatch(String key, String document) {
        return mergePatch(key, document, PatchOptions.NONE);
    }

    /** The same with options. */
    public Optional<byte[]> mergePatch(String key, String document, PatchOptions options) {
        return single().patch(key, Items.MERGE_PATCH, encodePatch(document), options);
    }

    /** Adds to a number, and returns the result. A missing number counts as 0. */
    public long incr(String key, long by) {
        return incr(key, by, IncrOptions.NONE);
    }

    /** The same with options. */
    public long incr(String key, long by, IncrOptions options) {
        return single().incr(key, by, options);
    }

    /** Gives the item a new time to live, and keeps its value. Returns false if there is no item. */
    public boolean touch(String key, Duration ttl) {
        try {
            single().patch(key, Items.JSON_PATCH, new byte[0], new PatchOptions().ttl(ttl));
            return true;
        } catch (NotFoundException e) {
            return false;
        }
    }

    // ---- Many items

    /** Performs up to 1,000 operations, and returns a result for each. It is not atomic: one that fails does not stop the others. */
    public List<Result> batch(List<Operation> operations) {
        return batch(operations, BatchOptions.NONE);
    }

    /** The same with options. */
    public List<Result> batch(List<Operation> operations, BatchOptions options) {
        return new Batch(cluster, scope()).run(List.copyOf(operations), options);
    }

    /** Returns one page of a listing, with at most 1,000 items. */
    public Page page(ListOptions options) {
        return new Listing(cluster, scope()).page(options);
    }

    /** Returns the items of a listing. The stream fetches each page when it is needed. */
    public Stream<Item> items(ListOptions options) {
        return stream(new Listing(cluster, scope()).pages(options)).flatMap(Collection::stream);
    }

    /**
     * Returns the items that match in a secondary index, sorted by the indexed fields. The stream fetches each page when it is needed.
     *
     * @param where the conditions, which are converted to JSON as by {@code putJson}, such as {@code Map.of("/status", "open")}. With
     *     {@code Map.of()}, all items in the index match.
     */
    public Stream<Item> query(String index, Object where, QueryOptions options) {
        return stream(new Pages<>(options, Query.of(cluster, scope(), index, where)::page)).flatMap(Collection::stream);
    }

    /** Returns one page of {@link #query}, with at most 1,000 items. A cursor needs the same conditions, group and direction. */
    public Page queryPage(String index, Object where, QueryOptions options) {
        return Query.of(cluster, scope(), index, where).page(options);
    }

    /** Deletes the items whose keys begin with the prefix, and returns their number. It is not atomic: a new item may stay. */
    public long deletePrefix(String prefix) {
        return new Listing(cluster, scope()).deletePrefix(prefix);
    }

    // ---- Waiting for changes

    /** Returns an endless stream of the item's state: now, and after each change. Of changes in quick succession, only the last may be seen. */
    public Stream<Optional<Item>> watch(String key) {
        return stream(single().watch(key));
    }

    /** Like {@link #watch}, for a listing of at most 1,000 items and 1 MiB. With a limit, which needs a key group, the group may have any size. */
    public Stream<List<Item>> watchItems(ListOptions options) {
        return stream(new Listing(cluster, scope()).watch(options));
    }

    /**
     * Follows the table's change feed, which delivers the latest state of every key that changes at least once. After its first response, the stream
     * waits out any outage, and logs the reason to the {@link System.Logger} named {@code ringfort}.
     */
    public Stream<Change> changes(ChangesOptions options) {
        return stream(new Feed(cluster, scope(), options)).flatMap(Collection::stream);
    }

    /** Waits for a distributed lock, and takes it. Use it in a try-with-resources statement. */
    public Lock lock(String key) {
        return lock(key, LockOptions.NONE);
    }

    /** The same with options. A deadline limits only the wait for the lock. */
    public Lock lock(String key, LockOptions options) {
        return Lock.take(cluster, scope(), key, options);
    }

    // ---- Tables, which need the role admin

    /** Creates a table with the settings of a table definition, such as {@code Map.of("ttl", "30m")}. Returns false if it already exists. */
    public boolean createTable(String name, Map<String, ?> settings) {
        return new Tables(cluster, scope().of(name)).create(settings);
    }

    /** Drops a table with all its items. Returns false if there is none. */
    public boolean dropTable(String name) {
        return new Tables(cluster, scope().of(name)).drop();
    }

    /** Closes the connections of this client and of all that share them. Calls in progress and later ones fail. */
    @Override
    public void close() {
        cluster.close();
    }

    @Override
    public String toString() {
        return "ringfort.Client[table=" + table + "]";
    }

    /** Returns a client for one call whose deadline counts from now, although it runs later. */
    Client begin() {
        return new Client(cluster, table, limit, scope());
    }

    Scope scope() {
        if (begun != null) {
            return begun;
        }
        Supplier<String> traceparent = cluster.settings.traceparent();
        return new Scope(table, Moment.now() + limit, cluster.settings.timeout(), false, traceparent == null ? null : traceparent.get());
    }

    private Items single() {
        return new Items(cluster, scope());
    }

    private static byte[] encodePatch(String patch) {
        if (patch.isEmpty()) {
            throw new IllegalArgumentException("the patch is empty; touch changes only the expiry");
        }
        return Keys.encodeValue(patch);
    }

    private static <T> Stream<T> stream(Iterator<T> elements) {
        return StreamSupport.stream(Spliterators.spliteratorUnknownSize(elements, Spliterator.ORDERED | Spliterator.NONNULL), false);
    }
}
