package ringfort;

import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.regex.Pattern;
import ringfort.RingfortException.Outcome;
import ringfort.RingfortException.Problem;

/**
 * A distributed lock, which renews itself until it is closed. It is not reentrant, and any thread may close it.
 *
 * <p>A process can stall at any moment, even just after {@link #isHeld}. So pass the {@link #fence} to the protected resource, and make that reject
 * tokens below the highest that it has seen.
 */
public final class Lock implements AutoCloseable {
    /** A successful write of the lock's item. {@code life} is the granted TTL, which a table's max_ttl may have shortened. */
    private record Grant(Moment sent, long life) {
        long left() {
            return life - CLOCKS_APART - sent.age();
        }
    }

    /** The tolerated clock skew between nodes: the default of clock.max_ahead. */
    private static final long CLOCKS_APART = 500 * Moment.MILLISECOND;
    /** The interval between looks at the clocks, since timers stop while the machine sleeps. */
    private static final long CLOCK_LOOK = 100 * Moment.MILLISECOND;
    /** The attempts to resolve an unknown outcome, if the caller does not want to wait. */
    private static final int SETTLE_TRIES = 3;
    /** The value of a lock that a client library has taken. That of another program is recognized by its short life. */
    private static final Pattern TOKEN = Pattern.compile("(-?[0-9a-f]){32}");
    private static final Duration LONGEST_FOREIGN_LIFE = Duration.ofHours(1);

    private final Cluster cluster;
    private final Scope scope;
    private final String key;
    /** The item's value. It is random, so a read can resolve a write whose outcome is unknown. */
    private final String token = Cluster.randomId();
    private final Duration ttl;
    private final CompletableFuture<Void> lost = new CompletableFuture<>();
    /** Held during a renewal or the release. It guards the following two fields. */
    private final ReentrantLock busy = new ReentrantLock();
    /** The item's version, if it is known to be this holder's. */
    private String version;
    private boolean mayExist;
    private volatile Grant grant = new Grant(Moment.current(), 0);
    private volatile boolean isLost;
    private volatile boolean isClosed;
    private volatile Thread renewer;
    private long fence;

    private Lock(Cluster cluster, Scope scope, String key, Duration ttl) {
        this.cluster = cluster;
        this.scope = scope;
        this.key = key;
        this.ttl = ttl;
    }

    /** Takes the lock, and leaves no lock behind if it fails. */
    static Lock take(Cluster cluster, Scope scope, String key, LockOptions options) {
        var lock = new Lock(cluster, scope, key, options.ttl);
        try {
            lock.acquire(options.waitLimit == null ? Moment.NEVER : Moment.now() + Moment.nanos(options.waitLimit));
        } catch (RuntimeException e) {
            // The release goes on in the background, because the caller may have been interrupted or be past its deadline.
            CompletableFuture.runAsync(lock::release, cluster.executor).exceptionally(ignored -> null).completeOnTimeout(null, 1, TimeUnit.SECONDS).join();
            throw e;
        }
        // The version begins with its timestamp, which exceeds that of every earlier version.
        lock.fence = Long.parseLong(lock.version, 0, lock.version.indexOf('-'), 16);
        cluster.executor.execute(lock::keep);
        lock.guard();
        return lock;
    }

    /** Returns the fencing token. Each holder of the key gets a higher one than all before it. */
    public long fence() {
        return fence;
    }

    /** Returns whether the lock is certainly still held. It reads the clocks, so it is correct immediately after a stall. */
    public boolean isHeld() {
        return !isClosed && !checkLost();
    }

    /** Returns a stage that completes when the lock is lost, so that the work under it can stop. It never completes after a release. */
    public CompletionStage<Void> whenLost() {
        return lost.minimalCompletionStage();
    }

    /**
     * Releases the lock. If no node responds, it expires.
     *
     * @throws LockLostException if somebody else may have had the lock meanwhile
     * @throws RingfortException if the release is rejected, for example because the role may not delete items
     */
    @Override
    public void close() {
        boolean wasLost;
        synchronized (this) {
            if (isClosed) {
                return;
            }
            wasLost = checkLost();
            isClosed = true;
            if (renewer != null) {
                renewer.interrupt();
            }
        }
        boolean wasInterrupted = Thread.interrupted(); // an interrupted holder must still release its lock
        busy.lock();
        try {
            if (release() || wasLost) {
                throw new LockLostException();
            }
        } finally {
            busy.unlock();
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** A loss is permanent, even if a late renewal succeeds or a clock is set back. */
    private boolean checkLost() {
        if (grant.left() <= 0) {
            isLost = true;
        }
        return isLost;
    }

    /** Reports a loss on time, even while a renewal hangs. */
    private void guard() {
        if (isClosed) {
            return;
        }
        if (checkLost()) {
            lost.complete(null);
        } else {
            CompletableFuture.delayedExecutor(CLOCK_LOOK, TimeUnit.NANOSECONDS, cluster.executor).execute(this::guard);
        }
    }

    /** If an unknown outcome turns out to be a success, the item is written again, because only then is its expiry known. */
    private void acquire(long end) {
        var items = new Items(cluster, scope);
        for (int lateTries = SETTLE_TRIES; !write(items) || grant.left() <= 0;) {
            Optional<Item> other = read(items);
            while (other.isPresent()) {
                checkIsLock(other.get());
                if (Moment.now() >= end) {
                    throw new LockedException();
                }
                awaitChange(other.get(), end);
                other = read(items);
            }
            if (Moment.now() >= end && --lateTries == 0) {
                throw new LockedException();
            }
        }
    }

    private void awaitChange(Item other, long end) {
        try {
            Response response = new Items(cluster, scope.until(Math.min(end, scope.deadline()))).awaitChange(key, other.version());
            if (!response.isMissingItem()) {
                response.checked();
            }
        } catch (DeadlineExceededException e) {
            if (scope.left() <= 0) {
                throw e;
            }
        }
    }

    /** Waiting for an ordinary item to disappear would never end. */
    private static void checkIsLock(Item item) {
        Optional<Instant> expiry = item.expiresAt();
        if (expiry.isEmpty() || (expiry.get().isAfter(Instant.now().plus(LONGEST_FOREIGN_LIFE)) && !TOKEN.matcher(item.text()).matches())) {
            throw new RingfortException(Problem.local("RF-NOT-A-LOCK", "the key holds an ordinary item, which is not a lock; use another key",
                    Outcome.NOT_APPLIED), null);
        }
    }

    /** Takes or renews the lock. Returns false if the item has a different version, or may have one now. */
    private boolean write(Items items) {
        Moment sent = Moment.current();
        WriteOptions options = new WriteOptions().ttl(ttl);
        try {
            Item item = items.write(key, Keys.encodeValue(token), version == null ? options.ifAbsent() : options.ifVersion(version));
            long life = item.expiresAt().map(expiry -> Moment.nanos(Duration.between(item.timestamp(), expiry))).orElse(Moment.NEVER);
            mayExist = true;
            version = item.version();
            if (fence != 0) {
                checkLost();
            }
            grant = new Grant(sent, Math.min(Moment.nanos(ttl), life));
            return true;
        } catch (UnknownOutcomeException e) {
            mayExist = true;
            return false;
        } catch (ConflictException e) {
            return false;
        }
    }

    /** Reads the lock's item, and returns it if it belongs to another holder. */
    private Optional<Item> read(Items items) {
        Optional<Item> item = items.get(key, Consistency.STRONG);
        version = item.filter(found -> found.text().equals(token)).map(Item::version).orElse(null);
        return version == null ? item : Optional.empty();
    }

    /** Renews the lock until it is lost or closed. The short timeout leaves time to try another node if one hangs. */
    private void keep() {
        var items = new Items(cluster, scope.until(Moment.NEVER).urgent(Math.max(Moment.SECOND, grant.life() / 4)));
        busy.lock();
        try {
            renewer = Thread.currentThread();
            while (isHeld()) {
                try {
                    items.scope().sleep(CLOCK_LOOK);
                    if (grant.sent().age() >= grant.life() / 3 - CLOCK_LOOK && isHeld() && !write(items)) {
                        read(items);
                        isLost |= version == null;
                    }
                } catch (RuntimeException e) {
                    Thread.interrupted(); // the next round tries again, unless the lock was closed or has run out
                }
            }
        } finally {
            synchronized (this) {
                renewer = null;
            }
            busy.unlock();
        }
    }

    /** Deletes the lock's item. Returns whether somebody else has removed or replaced it before its expiry. */
    private boolean release() {
        var items = new Items(cluster, scope.until(Moment.now() + Math.min(Moment.nanos(ttl), scope.timeout())).urgent(scope.timeout()));
        boolean isInDoubt = false;
        // Allow one extra attempt, because a renewal that is still in flight may make one fail.
        for (int left = SETTLE_TRIES + 1; mayExist && left > 0; left--) {
            try {
                if (version == null) {
                    read(items);
                }
                if (version == null) {
                    return !isInDoubt && grant.left() > 0;
                }
                items.write(key, null, new WriteOptions().ifVersion(version));
                return false;
            } catch (ConflictException | UnknownOutcomeException e) {
                version = null;
                isInDoubt |= e instanceof UnknownOutcomeException;
            } catch (RingfortException e) {
                if (e.code().isEmpty() || e.isRetryable()) {
                    return false;
                }
                throw e;
            }
        }
        return false;
    }
}
