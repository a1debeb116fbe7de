package ringfort;

import java.net.SocketTimeoutException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import javax.net.ssl.SSLException;
import ringfort.Credentials.Credential;
import ringfort.Response.Rank;
import ringfort.RingfortException.Outcome;
import ringfort.RingfortException.Problem;

/**
 * The attempts of one request: it is retried after a failure, and hedged (sent a second time) when a node is slow. docs/clients.md has the rules.
 * Only the caller's thread uses it.
 */
final class Call {
    private static final long FIRST_PAUSE = 100 * Moment.MILLISECOND;
    private static final long CONNECT_TIMEOUT = 3 * Moment.SECOND;
    /** The time limit of a probe. It is longer for a node with watches or feeds, which are expensive to move. */
    private static final long PROMPT_PROBE = 100 * Moment.MILLISECOND;
    private static final long POLL_PATIENCE = 500 * Moment.MILLISECOND;
    /** The wait before the node of a long poll is first probed. */
    private static final long POLL_DELAY = Moment.SECOND;
    /** A slow call looks at its node at intervals that grow from the first to the last of these. */
    private static final long LOOK_FIRST = 10 * Moment.MILLISECOND;
    private static final long LOOK_LAST = 250 * Moment.MILLISECOND;
    /** After this long, nodes may have forgotten an idempotency key, so a write in doubt is not retried. A machine can sleep that long. */
    private static final long DOUBT_MAX = 300 * Moment.SECOND;

    private final Cluster cluster;
    private final Request request;
    private final Request.Kind kind;
    private final Moment began = Moment.current();
    private final boolean hedges;
    /** An attempt counts as slow when its node has been silent for this long. */
    private final long delay;
    /** The running attempts: at most two, the older one first. */
    private final List<Attempt> open = new ArrayList<>(2);
    private final BlockingQueue<Attempt> ended = new LinkedBlockingQueue<>();
    /** Set if only one attempt may send at a time. Its attempts only race to connect. */
    private final AtomicReference<Attempt> sender;
    private Trace trace;
    /** All attempts use the same one, because an idempotency key holds only for one token id. */
    private Credential credential;
    private boolean hasRenewedCredential;
    private int triesLeft;
    private int failures;
    private int replacements;
    private int hedgeTokens;
    private boolean mayReuse = true;
    /** When the next retry starts, or 0 if none is pending. */
    private long retryDue;
    /** An attempt that has ended may have been applied. */
    private boolean isInDoubt;
    /** The most informative failure so far, and whether it is final. */
    private Response best;
    private boolean isRefused;
    private Exception why;

    Call(Cluster cluster, Request request) {
        this.cluster = cluster;
        this.request = request;
        kind = request.kind();
        hedges = cluster.settings.hedges() && request.only == null;
        delay = request.wait == 0 ? cluster.pace.delay(kind) : POLL_DELAY;
        sender = request.isSafe() ? null : new AtomicReference<>();
        triesLeft = request.only == null ? cluster.settings.tries() : 1;
    }

    /** Retries until a node has performed or rejected the request. If none does, it returns the most informative response, or throws without one. */
    Response run() {
        credential = cluster.credentials.current();
        trace = new Trace(cluster.settings.tracer(), request);
        if (request.only == null) {
            cluster.pace.countCall();
        }
        try {
            Response response = await();
            response.isInDoubt = abandon() && request.isWrite() && !response.settles(request);
            trace.end(response, null);
            return response;
        } catch (RuntimeException e) {
            abandon();
            trace.end(null, e);
            throw e;
        }
    }

    private Response await() {
        try {
            while (request.scope.left() > 0) {
                if (Thread.interrupted()) {
                    throw new InterruptedException();
                }
                if (cluster.isClosed()) {
                    throw noResponse(new IllegalStateException("the client is closed"));
                }
                long rest = advance();
                if (open.isEmpty() && rest == Moment.NEVER) {
                    if (best == null) {
                        throw noResponse(why);
                    }
                    return best;
                }
                Attempt one = ended.poll(Math.min(Math.min(rest, request.scope.left()), LOOK_LAST), TimeUnit.NANOSECONDS);
                if (one != null && remove(one) && take(one)) {
                    return one.response;
                }
                expire();
            }
        } catch (InterruptedException e) {
            throw abandon() && request.isWrite() ? unknown(Scope.interrupted(e, Outcome.UNKNOWN)) : Scope.interrupted(e, request.unsent());
        }
        throw pastDeadline();
    }

    // ---- Starting attempts

    private boolean mayTry() {
        boolean mayRepeat = (request.isSafe() || request.isRepeatable) && !(request.isWrite() && began.age() > DOUBT_MAX);
        return triesLeft > 0 && (mayRepeat || !(isInDoubt || isAnySent()));
    }

    private boolean isAnySent() {
        return open.stream().anyMatch(Attempt::isSent);
    }

    /** Starts an attempt if one is due, and returns how long to wait before the next call. */
    private long advance() {
        List<Node> nodes = cluster.router.nodesFor(request);
        if (request.only == null) {
            cluster.probes.revive(nodes, request.scope, request.isLong() ? PROMPT_PROBE : Math.max(PROMPT_PROBE, delay));
        }
        if (mayTry() && Moment.now() < retryDue) {
            return retryDue - Moment.now();
        }
        if (!open.isEmpty()) {
            return hedges ? hedge(nodes) : Moment.NEVER;
        }
        if (!mayTry()) {
            return Moment.NEVER;
        }
        if (!nodes.isEmpty()) {
            return start(Node.choose(nodes, null), false);
        }
        if (cluster.router.isResolving() && began.age() < request.scope.timeout()) {
            return LOOK_FIRST;
        }
        why = cluster.router.explainNoNode();
        triesLeft--;
        retryDue = Moment.now() + backOff();
        return 0;
    }

    private long hedge(List<Node> nodes) {
        Attempt first = open.get(0);
        Node next = Node.choose(nodes, first.node);
        if (next == null || (next.isUnreachable && next.origin == first.node.origin)) {
            return hedgeAtSameAddress();
        }
        long silence = first.connection.silence();
        if (open.size() == 2) {
            if (open.get(1).node != first.node || !(request.isSafe() || open.get(1).withdraw())) {
                return Moment.NEVER;
            }
            // The second attempt went to the same node only because no other node was known yet, so its try is refunded.
            // If the first attempt is unsent, hedgeAtSameAddress has already refunded it.
            triesLeft += first.isSent() ? 1 : 0;
            drop(open.get(1));
        }
        if (silence < delay) {
            return delay - silence;
        }
        // Leave the node only if another call or a probe has shown it to be faulty. One slow response must not move all watches.
        boolean isAtFault = first.node.hungAt > first.began || (request.wait == 0 && first.node.isAvoided && !next.isAvoided);
        if (isAtFault && mayTry() && (first.withdraw() || request.isSafe())) {
            if (request.wait != 0 || !first.isSent()) {
                drop(first);
            }
            return start(next, true);
        }
        boolean hasJustFailed = next.isAvoided && next.failedAt > began.monotonic();
        if (request.isSafe() && mayTry() && !hasJustFailed && (retryDue != 0 || (!request.isLong() && takeToken()))) {
            return start(next, true);
        }
        check(first.node, next);
        return Math.min(Math.max(LOOK_FIRST, silence / 8), LOOK_LAST);
    }

    /**
     * The only address may be that of a load balancer, where a new connection may reach another node, or the same one again. So a slow attempt is
     * replaced as often as necessary, with more patience each time, because the address may also be that of one slow node.
     */
    private long hedgeAtSameAddress() {
        Attempt last = open.get(open.size() - 1);
        long patience = (long) ((last.isSent() ? delay : Math.min(delay, PROMPT_PROBE)) * Math.pow(1.3, replacements));
        long silence = last.connection.silence();
        if (silence < patience) {
            return patience - silence;
        }
        if (!last.isSent() && (request.isSafe() || !isAnySent())) {
            // The older attempt goes on, in case the node is only slow to accept connections.
            if (open.size() == 2 && last.withdraw()) {
                drop(last);
            }
            if (open.size() == 2) {
                return 0;
            }
            triesLeft++;
        } else if (request.isSafe() && request.wait == 0 && mayTry() && (!request.isLong() || silence >= POLL_DELAY) && takeToken()) {
            if (open.size() == 2) {
                drop(open.get(0));
            }
        } else {
            return LOOK_LAST;
        }
        replacements++;
        return start(last.node, true);
    }

    /** With an empty budget, a node that calls are waiting for still gets a hedge now and then. */
    private boolean takeToken() {
        boolean hasToken = cluster.pace.hedges.take();
        hedgeTokens += hasToken ? 1 : 0;
        return hasToken || (open.get(0).connection.silence() >= POLL_DELAY && open.get(0).node.claimCheck());
    }

    private void check(Node node, Node other) {
        if (hedges) {
            cluster.probes.check(node, other, request.scope, request.wait == 0 ? PROMPT_PROBE : POLL_PATIENCE);
        }
    }

    /** Begins an attempt, and returns how long to wait for it. Retries and hedges get a new connection, which a load balancer assigns anew. */
    private long start(Node node, boolean isHedge) {
        Connection connection = mayReuse ? cluster.pool.take(node, credential.tls()) : new Connection(node, credential.tls());
        var attempt = new Attempt(connection, isHedge, ended, sender);
        open.add(attempt);
        triesLeft--;
        retryDue = 0;
        mayReuse = false;
        var message = request.toHttp(node.origin, credential.token(), trace.begin(attempt));
        if (connection.isConnected() && request.wait == 0 && (request.body == null || request.body.length <= Attempt.SMALL_BODY)) {
            long limit = Math.max(0, Math.min(request.scope.timeout(), request.scope.left()));
            attempt.startHere(message, Math.min(Math.min(delay, LOOK_LAST), limit), cluster.executor);
            return 0;
        }
        attempt.start(message, cluster.executor);
        return Math.min(delay, PROMPT_PROBE);
    }

    /** Returns whether the attempt was still running. */
    private boolean remove(Attempt attempt) {
        if (sender != null) {
            sender.compareAndSet(attempt, null);
        }
        return open.remove(attempt);
    }

    /** Aborts an attempt, whose result then no longer matters. */
    private void drop(Attempt attempt) {
        abort(attempt);
        trace.end(attempt, null, null);
    }

    private void abort(Attempt attempt) {
        isInDoubt |= !attempt.withdraw();
        attempt.connection.close();
        remove(attempt);
    }

    // ---- Finished attempts

    /** Fails the attempts that have exceeded their time limits. */
    private void expire() {
        for (Attempt attempt : List.copyOf(open)) {
            boolean isUnconnected = !attempt.isSent() && attempt.connection.silence() >= CONNECT_TIMEOUT;
            if (isUnconnected || Moment.now() - attempt.began >= request.scope.timeout() + request.wait) {
                abort(attempt);
                fail(attempt, new SocketTimeoutException(attempt.node.origin.authority + " has not responded in time"));
            }
        }
    }

    /** Handles a finished attempt, and returns whether its response ends the call. */
    private boolean take(Attempt attempt) {
        Response response = attempt.response;
        if (response == null) {
            attempt.connection.close();
            if (attempt.error == null) { // it has lost the race to connect
                trace.end(attempt, null, null);
            } else {
                fail(attempt, attempt.error);
                if (attempt.error instanceof SSLException) {
                    renewCredential();
                }
            }
            return false;
        }
        response.latency = Moment.now() - attempt.sentAt;
        response.judge(request);
        trace.end(attempt, response, null);
        attempt.node.isUnreachable = false;
        if (response.isRetryable() && response.status != 429) {
            attempt.connection.close();
        }
        cluster.pool.giveBack(attempt.connection);
        if (!isFinal(response)) {
            keep(response);
            planRetry(attempt.node, response);
            return false;
        }
        isInDoubt |= response.outcome() == Outcome.UNKNOWN; // even after a 401, if that is a gateway's
        if (response.status == 401 && renewCredential()) {
            return false;
        }
        if (response.rank() != Rank.GATEWAY) {
            learn(attempt);
            if (response.isSuccess() || !request.isWrite() || response.settles(request) || open.isEmpty() || open.get(0).withdraw()) {
                return true;
            }
        }
        // The other running attempt may still succeed. If it is rejected too, the outcome is certain.
        best = response;
        isRefused = true;
        triesLeft = 0;
        return open.isEmpty();
    }

    private boolean isFinal(Response response) {
        if (response.isUnchanged()) { // an early 304 means that the node is shutting down
            return triesLeft == 0 || response.latency >= request.wait / 2;
        }
        return !response.isRetryable();
    }

    /** Starts again if the credential has changed. A write in doubt is never retried with another one, which could have another token id. */
    private boolean renewCredential() {
        if (hasRenewedCredential || (request.isWrite() && (isInDoubt || isAnySent()))) {
            return false;
        }
        Credential renewed = cluster.credentials.reread();
        if (renewed.equals(credential) || (request.isWrite() && !open.stream().allMatch(Attempt::withdraw))) {
            return false;
        }
        abandon();
        hasRenewedCredential = true;
        credential = renewed;
        triesLeft++;
        retryDue = 0;
        mayReuse = true;
        return true;
    }

    private void learn(Attempt winner) {
        // Do not learn latencies from a node known to be slow, and cap single stalls, or slowness would come to count as normal.
        if (request.wait == 0 && winner.node.failedAt < winner.began) {
            cluster.pace.note(kind, Math.min(winner.response.latency, 2 * delay));
        }
        if (!winner.isHedge) {
            return;
        }
        for (Attempt loser : open) {
            if (loser.began < winner.began && loser.node != winner.node) {
                loser.node.avoid();
                cluster.pool.discard(loser.node);
            } else if (loser.began < winner.began) {
                cluster.pool.discardOthers(winner.connection);
            }
        }
        // There is no refund among avoided nodes, or hedging between them could go on forever.
        if (!winner.node.isAvoided || open.stream().allMatch(loser -> loser.node == winner.node)) {
            cluster.pace.hedges.add(hedgeTokens);
        }
    }

    private void keep(Response failure) {
        isInDoubt |= failure.outcome() == Outcome.UNKNOWN;
        if (!failure.isUnchanged() && !isRefused && (best == null || failure.rank().compareTo(best.rank()) >= 0)) {
            best = failure;
        }
    }

    private void fail(Attempt attempt, Exception error) {
        Node node = attempt.node;
        trace.end(attempt, null, error);
        why = attempt.isSent() || !isInDoubt ? error : why;
        isInDoubt |= attempt.isSent();
        if (!attempt.isSent()) {
            node.isUnreachable = true;
        }
        planRetry(node, null);
        // A name's other address, such as that of the other address family, is part of the same attempt to connect.
        if (!attempt.isSent() && !isRefused && request.only == null && node.origin.nodes().stream().anyMatch(other -> !other.isAvoided)) {
            triesLeft++;
            retryDue = Moment.now();
        }
    }

    /** Schedules the next attempt. It goes to another node, unless this client has hit a rate limit. {@code response} may be null. */
    private void planRetry(Node node, Response response) {
        long rest = backOff();
        if (response != null && response.status == 429) {
            rest += Math.min(Math.min(Math.max(0, response.numberHeader("Retry-After")), 86_400) * Moment.SECOND, request.scope.timeout());
            mayReuse = open.isEmpty();
        } else if (request.only == null) {
            boolean isOverloaded = response != null && response.code().equals("RF-OVERLOADED");
            node.avoid();
            if (!isOverloaded) { // handshakes would add to the load
                cluster.pool.discard(node);
            }
            if (node.origin.nodes().stream().allMatch(other -> other.isAvoided)) {
                node.origin.expire();
            }
            boolean areAllAvoided = cluster.router.nodesFor(request).stream().allMatch(other -> other.isAvoided);
            rest = !areAllAvoided && failures == 1 ? 0 : rest;
            if (areAllAvoided && isOverloaded && triesLeft > 0 && !cluster.pace.retries.take()) {
                triesLeft = 0;
            }
        }
        retryDue = Moment.now() + rest;
    }

    private long backOff() {
        return ThreadLocalRandom.current().nextLong(FIRST_PAUSE << Math.min(failures++, 7));
    }

    // ---- The end

    /** Aborts the running attempts, and returns whether any attempt may have been applied. */
    private boolean abandon() {
        List.copyOf(open).forEach(this::drop);
        return isInDoubt;
    }

    private RingfortException pastDeadline() {
        for (Attempt attempt : open) {
            if (hedges && !request.isLong() && attempt.connection.silence() >= delay) {
                attempt.node.avoid();
                cluster.pool.discard(attempt.node);
            } else if (request.wait == 0) {
                check(attempt.node, Node.choose(cluster.router.nodesFor(request), attempt.node));
            }
        }
        String last = best != null ? "; the last response was " + best.status + " " + best.code() : why != null ? "; " + why : "";
        boolean isUnknown = abandon() && request.isWrite();
        var exceeded = new DeadlineExceededException("the deadline has passed" + last, isUnknown ? Outcome.UNKNOWN : request.unsent());
        return isUnknown ? unknown(exceeded) : exceeded;
    }

    private RingfortException noResponse(Exception cause) {
        String detail = "no node responds: " + cause;
        return abandon() && request.isWrite() ? new UnknownOutcomeException(Problem.local("", detail, Outcome.UNKNOWN), cause)
                : new RingfortException(Problem.local("", detail, request.unsent()), cause);
    }

    private static RingfortException unknown(RingfortException cause) {
        return new UnknownOutcomeException(Problem.local("", cause.getMessage(), Outcome.UNKNOWN), cause);
    }
}
