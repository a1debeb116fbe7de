package ringfort;

import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * The calls of a {@link Client}, which describes them, as futures. No method blocks. Calls wait in a queue, so any number may be pending.
 *
 * <p>Cancelling a future, or completing it in another way such as by {@code orTimeout}, stops its call. A write may then still be applied, so prefer
 * {@link Client#withDeadline}, which reports the outcome. Do not change an array that you have passed until its call has ended.
 */
public final class AsyncClient {
    private final Client client;
    private final Cluster cluster;

    AsyncClient(Client client) {
        this.client = client;
        cluster = client.cluster;
    }

    /** See {@link Client#get(String)}. */
    public CompletableFuture<Optional<Item>> get(String key) {
        return queue(call -> call.get(key));
    }

    /** See {@link Client#get(String, Consistency)}. */
    public CompletableFuture<Optional<Item>> get(String key, Consistency consistency) {
        return queue(call -> call.get(key, consistency));
    }

    /** See {@link Client#getJson}. */
    public <T> CompletableFuture<Optional<T>> getJson(String key, Class<T> type, Consistency consistency) {
        return queue(call -> call.getJson(key, type, consistency));
    }

    /** See {@link Client#put(String, byte[])}. */
    public CompletableFuture<Item> put(String key, byte[] value) {
        return queue(call -> call.put(key, value));
    }

    /** See {@link Client#put(String, byte[], WriteOptions)}. */
    public CompletableFuture<Item> put(String key, byte[] value, WriteOptions options) {
        return queue(call -> call.put(key, value, options));
    }

    /** See {@link Client#put(String, String)}. */
    public CompletableFuture<Item> put(String key, String value) {
        return queue(call -> call.put(key, value));
    }

    /** See {@link Client#put(String, String, WriteOptions)}. */
    public CompletableFuture<Item> put(String key, String value, WriteOptions options) {
        return queue(call -> call.put(key, value, options));
    }

    /** See {@link Client#putJson(String, Object)}. */
    public CompletableFuture<Item> putJson(String key, Object value) {
        return putJson(key, value, WriteOptions.NONE);
    }

    /** See {@link Client#putJson(String, Object, WriteOptions)}. The object is encoded before this returns. */
    public CompletableFuture<Item> putJson(String key, Object value, WriteOptions options) {
        return put(key, Json.MAPPER.toJson(value), options);
    }

    /** See {@link Client#delete(String)}. */
    public CompletableFuture<Void> delete(String key) {
        return delete(key, WriteOptions.NONE);
    }

    /** See {@link Client#delete(String, WriteOptions)}. */
    public CompletableFuture<Void> delete(String key, WriteOptions options) {
        return queue(withoutResult(call -> call.delete(key, options)));
    }

    /** See {@link Client#update(String, Function)}. The function must not wait for another future of this client. */
    public CompletableFuture<Item> update(String key, Function<Optional<Item>, byte[]> change) {
        return queue(call -> call.update(key, change));
    }

    /** See {@link Client#update(String, Function, UpdateOptions)}. */
    public CompletableFuture<Item> update(String key, Function<Optional<Item>, byte[]> change, UpdateOptions options) {
        return queue(call -> call.update(key, change, options));
    }

    /** See {@link Client#patch(String, String)}. */
    public CompletableFuture<Optional<byte[]>> patch(String key, String patch) {
        return queue(call -> call.patch(key, patch));
    }

    /** See {@link Client#patch(String, String, PatchOptions)}. */
    public CompletableFuture<Optional<byte[]>> patch(String key, String patch, PatchOptions options) {
        return queue(call -> call.patch(key, patch, options));
    }

    /** See {@link Client#mergePatch(String, String)}. */
    public CompletableFuture<Optional<byte[]>> mergePatch(String key, String document) {
        return queue(call -> call.mergePatch(key, document));
    }

    /** See {@link Client#mergePatch(String, String, PatchOptions)}. */
    public CompletableFuture<Optional<byte[]>> mergePatch(String key, String document, PatchOptions options) {
        return queue(call -> call.mergePatch(key, document, options));
    }

    /** See {@link Client#incr(String, long)}. */
    public CompletableFuture<Long> incr(String key, long by) {
        return queue(call -> call.incr(key, by));
    }

    /** See {@link Client#incr(String, long, IncrOptions)}. */
    public CompletableFuture<Long> incr(String key, long by, IncrOptions options) {
        return queue(call -> call.incr(key, by, options));
    }

    /** See {@link Client#touch}. */
    public CompletableFuture<Boolean> touch(String key, Duration ttl) {
        return queue(call -> call.touch(key, ttl));
    }

    /** See {@link Client#batch(List)}. */
    public CompletableFuture<List<Result>> batch(List<Operation> operations) {
        return batch(operations, BatchOptions.NONE);
    }

    /** See {@link Client#batch(List, BatchOptions)}. */
    public CompletableFuture<List<Result>> batch(List<Operation> operations, BatchOptions options) {
        List<Operation> copy = List.copyOf(operations);
        return queue(call -> call.batch(copy, options));
    }

    /** See {@link Client#page}. */
    public CompletableFuture<Page> page(ListOptions options) {
        return queue(call -> call.page(options));
    }

    /** Passes the elements of {@link Client#items} to {@code each}, on a thread of its own. */
    public CompletableFuture<Void> items(ListOptions options, Consumer<? super Item> each) {
        return forEach(call -> call.items(options), each);
    }

    /** Passes the elements of {@link Client#query} to {@code each}, on a thread of its own. */
    public CompletableFuture<Void> query(String index, Object where, QueryOptions options, Consumer<? super Item> each) {
        return forEach(call -> call.query(index, where, options), each);
    }

    /** See {@link Client#queryPage}. */
    public CompletableFuture<Page> queryPage(String index, Object where, QueryOptions options) {
        return queue(call -> call.queryPage(index, where, options));
    }

    /** See {@link Client#deletePrefix}. */
    public CompletableFuture<Long> deletePrefix(String prefix) {
        return onOwnThread(call -> call.deletePrefix(prefix));
    }

    /** Passes the elements of {@link Client#watch} to {@code each}, on a thread of its own, until the future is cancelled. */
    public CompletableFuture<Void> watch(String key, Consumer<? super Optional<Item>> each) {
        return forEach(call -> call.watch(key), each);
    }

    /** The same for {@link Client#watchItems}. */
    public CompletableFuture<Void> watchItems(ListOptions options, Consumer<? super List<Item>> each) {
        return forEach(call -> call.watchItems(options), each);
    }

    /** The same for {@link Client#changes}. */
    public CompletableFuture<Void> changes(ChangesOptions options, Consumer<? super Change> each) {
        return forEach(call -> call.changes(options), each);
    }

    /** See {@link Client#lock(String)}. If the future is cancelled, no lock stays behind. */
    public CompletableFuture<Lock> lock(String key) {
        return lock(key, LockOptions.NONE);
    }

    /** See {@link Client#lock(String, LockOptions)}. */
    public CompletableFuture<Lock> lock(String key, LockOptions options) {
        return onOwnThread(call -> call.lock(key, options));
    }

    /** See {@link Client#createTable}. */
    public CompletableFuture<Boolean> createTable(String name, Map<String, ?> settings) {
        return queue(call -> call.createTable(name, settings));
    }

    /** See {@link Client#dropTable}. */
    public CompletableFuture<Boolean> dropTable(String name) {
        return queue(call -> call.dropTable(name));
    }

    private static Function<Client, Void> withoutResult(Consumer<Client> action) {
        return call -> {
            action.accept(call);
            return null;
        };
    }

    private <T> CompletableFuture<T> queue(Function<Client, T> action) {
        return submit(action, cluster.workers, new CompletableFuture<>());
    }

    private <T> CompletableFuture<T> onOwnThread(Function<Client, T> action) {
        return submit(action, cluster.executor, new CompletableFuture<>());
    }

    /** The future is checked after each element, because the consumer may have swallowed the interrupt of a cancellation. */
    private <T> CompletableFuture<Void> forEach(Function<Client, Stream<T>> source, Consumer<? super T> each) {
        var future = new CompletableFuture<Void>();
        return submit(withoutResult(call -> {
            for (Iterator<T> elements = source.apply(call).iterator(); !future.isDone() && elements.hasNext();) {
                each.accept(elements.next());
            }
        }), cluster.executor, future);
    }

    private <T> CompletableFuture<T> submit(Function<Client, T> action, Executor executor, CompletableFuture<T> future) {
        Client call = client.begin();
        Runnable work = () -> perform(action, call, future);
        Tracer tracer = cluster.settings.tracer();
        var task = new FutureTask<Void>(tracer == null ? work : tracer.wrap(work), null);
        executor.execute(task);
        // A call that is still in the queue at its deadline runs elsewhere, and fails at once. A task runs only once.
        long left = call.scope().left();
        Future<Void> timer = left > Moment.NEVER / 2 ? null : runAfter(left, task);
        future.whenComplete((result, error) -> {
            task.cancel(true);
            if (timer != null) {
                timer.cancel(false);
            }
        });
        return future;
    }

    private Future<Void> runAfter(long time, Runnable task) {
        var timer = new CompletableFuture<Void>().completeOnTimeout(null, time, TimeUnit.NANOSECONDS);
        timer.thenRunAsync(task, cluster.executor);
        return timer;
    }

    /** The future is completed on another thread, so that a callback that blocks takes no place from the calls in the queue. */
    private <T> void perform(Function<Client, T> action, Client call, CompletableFuture<T> future) {
        try {
            T result = action.apply(call);
            cluster.executor.execute(() -> {
                if (!future.complete(result) && result instanceof Lock unwanted) {
                    unwanted.close();
                }
            });
        } catch (Throwable e) { // a function in Kotlin or Scala may throw a checked exception
            cluster.executor.execute(() -> future.completeExceptionally(e));
        }
    }
}
