// The attempts of one request: it is retried after a failure, and hedged (sent a second time) when an attempt is slow. docs/clients.md has the rules.
import { setImmediate as nextPass } from "node:timers/promises";
import { isFailedBatch, leavesDoubt, rankOf, settles } from "./answers.js";
import { Attempt } from "./attempt.js";
import { Moment } from "./clock.js";
import { isSameClient } from "./credentials.js";
import { RingfortError } from "./errors.js";
import { pause } from "./pause.js";

const LARGE_BYTES = 64 << 10; // a larger body may take long to send
const PROMPT_MS = 100; // time limit of a probe, which may have to connect first
const POLL_PATIENCE_MS = 500; // the limit for a node with watches or feeds, which are expensive to move
const POLL_DELAY_MS = 1000; // the wait before such a node is first probed
const LOOK_MS = [10, 250]; // the shortest and longest interval at which a slow call checks its node
const FALLBACK_MS = 250; // the wait for a connection before another address of the name is tried too (RFC 8305)
const LONG_DELAY_MS = 250; // the shortest wait before a batch or a listing is hedged to the same address
const DOUBT_MS = 300000; // after this long, nodes may have forgotten an idempotency key; a machine can sleep that long between attempts

/** @typedef {import("./answers.js").Answer} Answer */
/** @typedef {import("./names.js").Node} Node */
/** @typedef {Answer & { inDoubt: boolean, node: Node }} Result */
/** @typedef {object} Request
 * @property {string} [operation] for its span; the client's own requests have none
 * @property {number} [batchSize]
 * @property {string} method
 * @property {string} path
 * @property {string[]} [tables] the tables whose items it concerns
 * @property {string} [changedTable] the table that it creates or drops
 * @property {Node[]} [first] the nodes that are preferred
 * @property {Record<string, unknown>} [params]
 * @property {string} [traceparent]
 * @property {number} [timeout] a shorter limit for each attempt
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array} [bytes]
 * @property {AbortSignal} [signal]
 * @property {number} [waitMs] long-poll time, by which the response may be delayed
 * @property {boolean} [isRepeatable] safe to send twice in a row, even without an idempotency key
 * @property {boolean} [isAgreed] an update or a conditional write, which needs Paxos
 * @property {boolean} [isReadOnly] a POST that changes nothing: a change feed request or an index query
 * @property {boolean} [preparesWrite] it precedes a write, which is not sent if this fails
 * @property {boolean} [skipsQueue] it does not count towards maxConnections
 * @property {boolean} [isAboutItems] its response says whether the tables accept client timestamps
 * @property {boolean} [mayStamp] */

/** @param {Request} request */
export const isWrite = ({ method, isReadOnly }) => method !== "GET" && !isReadOnly;

/** Builds the error for a request without a response.
 * @param {Request} request
 * @param {string} detail
 * @param {boolean} mayBeApplied */
export function failure(request, detail, mayBeApplied) {
  const outcome = isWrite(request) && mayBeApplied ? "unknown" : isWrite(request) || request.preparesWrite ? "not_applied" : undefined;
  return new RingfortError(0, { detail, write_outcome: outcome });
}

/** Builds the error for an aborted request. A write cannot throw the signal's reason, which other calls may share, because it must report its outcome.
 * @param {Request} request
 * @param {unknown} reason
 * @param {boolean} mayBeApplied */
export function abortedError(request, reason, mayBeApplied) {
  const error = failure(request, `no node responds: ${reason instanceof Error ? reason.message : "the call was aborted"}`, mayBeApplied);
  return error.writeOutcome ? Object.assign(error, { cause: reason }) : reason;
}

/** Between two passes the event loop reads its sockets. */
const readSockets = () => nextPass().then(() => nextPass());

/** @param {number} waitedMs */
const nextLook = (waitedMs) => Math.min(Math.max(LOOK_MS[0], waitedMs / 8), LOOK_MS[1]);

export class Call {
  #sender;
  #request;
  #credential;
  #trace;
  #breaker;
  #isWrite;
  #isSafe; // two attempts may run concurrently
  #isLong; // the request may be slow even on a healthy node
  #latency;
  #delay;
  #began = new Moment();
  /** The running attempts: at most two, the older one first.
   * @type {Attempt[]} */
  #open = [];
  #lastStart = 0; // when the newest attempt began, which may have ended
  #triesLeft;
  #failures = 0;
  #nExtra = 0; // attempts that were started at the same address because another one was late
  #nTokens = 0; // what the hedges have cost of the budget
  #retryDue = 0; // when the next retry starts; 0: none is pending
  #mayReuse = true; // the next attempt may use an idle connection
  #hasRenewed = false; // the credential has been replaced once
  /** The nodes to which an attempt could not connect.
   * @type {Node[]} */
  #unreachable = [];
  /** The nodes that were so slow to connect that another address of their name was tried.
   * @type {Node[]} */
  #passedOver = [];
  #inDoubt = false; // an attempt that has ended may have been applied
  /** The most informative failure so far.
   * @type {Answer & { node: Node } | undefined} */
  #best;
  #isRefused = false; // that failure is not retryable
  #why = "none of the URLs is in the table's region";

  /** @param {import("./sender.js").Sender} sender
   * @param {Request} request
   * @param {import("./credentials.js").Credential} credential
   * @param {import("./trace.js").Trace} [trace] */
  constructor(sender, request, credential, trace) {
    const { path, params, headers = {}, bytes, waitMs, isAgreed } = request;
    this.#sender = sender;
    this.#request = request;
    this.#credential = credential;
    this.#trace = trace;
    this.#breaker = sender.breaker;
    this.#triesLeft = sender.settings.tries;
    this.#isWrite = isWrite(request);
    this.#isSafe = !this.#isWrite || "Idempotency-Key" in headers;
    this.#isLong = Boolean(waitMs) || !["/api/v1/item", "/api/v1/ring"].includes(path) || (bytes?.length ?? 0) > LARGE_BYTES;
    // Latencies are tracked for each kind, because the kinds take different numbers of round trips across regions.
    const kind = isAgreed ? "agreed" : "Ringfort-Stamp" in headers ? "stamped" : this.#isWrite ? "write" : params?.consistency;
    this.#latency = this.#breaker.latency(`${request.tables?.[0]} ${path} ${kind} ${this.#isLong}`);
    this.#delay = !sender.settings.hedging ? Infinity : waitMs ? POLL_DELAY_MS : this.#latency.delay;
  }

  /** Retries until a node has performed or rejected the request. If none does, returns the most informative response of all attempts.
   * @returns {Promise<Result>} */
  async run() {
    const { signal } = this.#request, { settings, names } = this.#sender;
    this.#breaker.hedges.add(0.01);
    this.#breaker.retries.add(0.1);
    try {
      for (;;) {
        if (this.#open.length === 0 && !settings.closed && !names.isReady(settings.urls)) await this.#resolve();
        // After the event loop was busy, first let it process closed connections and responses that have arrived in the meantime.
        if (!this.#ended()) await readSockets();
        const ended = this.#ended();
        if (ended) {
          this.#remove(ended);
          if (ended.isOutrun || ((ended.answer?.status === 401 || ended.isTlsFailure) && await this.#renewCredential(ended))) continue;
          const answer = this.#take(ended);
          if (answer) return this.#result(answer, ended.node);
          continue;
        }
        if (signal?.aborted) throw this.#aborted(signal.reason);
        if (settings.closed) throw this.#noAnswer("the client is closed");
        const restMs = this.#advance();
        if (this.#open.length === 0 && restMs === Infinity) break;
        await pause(Math.ceil(restMs), signal, Promise.race(this.#open.map((one) => one.ended)));
      }
    } finally {
      this.#dropAll();
    }
    if (!this.#best) throw this.#noAnswer(this.#why);
    return this.#result(this.#best, this.#best.node);
  }

  #ended() {
    return this.#open.find((one) => one.hasEnded);
  }

  #mayBeApplied() {
    return this.#inDoubt || this.#open.some((one) => one.isSent);
  }

  /** @param {Answer} answer */
  #settles(answer) {
    return settles(answer, this.#isSafe && Boolean(this.#request.isAgreed));
  }

  #nodes() {
    return this.#sender.nodesFor(this.#request, this.#credential);
  }

  /** @type {import("./breaker.js").Probe} */
  #probe = (node) => this.#sender.probe(node, this.#request, this.#credential);

  // ---- Starting attempts

  #mayTry() {
    const mayRepeat = (this.#isSafe || this.#request.isRepeatable) && !(this.#isWrite && this.#began.age > DOUBT_MS);
    return this.#triesLeft > 0 && (mayRepeat || !this.#mayBeApplied());
  }

  /** Waits for an address, if an attempt is due. Finding none costs a try. */
  async #resolve() {
    if (!this.#mayTry() || performance.now() < this.#retryDue) return;
    const why = await this.#sender.names.wait(this.#sender.settings.urls, this.#request.signal);
    if (why) [this.#why, this.#triesLeft, this.#retryDue] = [why, this.#triesLeft - 1, performance.now() + this.#backOff()];
  }

  /** Starts an attempt if one is due, and returns how long to wait before the next call. */
  #advance() {
    this.#dropOutrun();
    const nodes = this.#nodes(), mayTry = this.#mayTry(), now = performance.now(), last = this.#open.at(-1);
    this.#breaker.revive(nodes, this.#probe, Math.max(PROMPT_MS, this.#isLong ? 0 : this.#delay));
    if (mayTry && now < this.#retryDue) return this.#retryDue - now;
    const next = this.#breaker.choose(nodes, last?.node);
    if (!last) {
      if (mayTry && next) return this.#start(next);
      const { names, settings } = this.#sender;
      return mayTry && names.nodesOf(settings.urls).length === 0 ? 0 : Infinity; // 0: the next lookup has just become due
    }
    let restMs = Infinity;
    if (this.#sender.settings.hedging && !next) restMs = this.#hedgeInPlace(last);
    else if (this.#sender.settings.hedging && next && this.#open.length === 1) restMs = this.#hedge(last, next);
    else if (this.#sender.settings.hedging && next && this.#open[0].node === last.node) {
      this.#drop(last); // it went to the same node only because no other one was known yet, so it costs no try
      if (last.race !== this.#open[0].race) this.#triesLeft++;
      restMs = this.#hedge(this.#open[0], next);
    }
    return Math.min(restMs, this.#fallBack(nodes));
  }

  /** Starts an attempt, and returns the time after which it counts as slow.
   * @param {Node} node
   * @param {import("./attempt.js").Race} [race] of another attempt: only one of the two is sent, so they count as one try */
  #start(node, race) {
    const { pool, settings: { timeout } } = this.#sender;
    const one = new Attempt(node, this.#request, { pool, credential: this.#credential, timeout, mayReuse: this.#mayReuse, race: race ?? {} });
    one.isHedge = this.#open.length !== 0;
    this.#trace?.startAttempt(one);
    this.#open.push(one);
    if (!race) this.#triesLeft--;
    [this.#lastStart, this.#retryDue, this.#mayReuse] = [one.began, 0, false];
    return one.isSent ? this.#delay : Math.min(this.#delay, FALLBACK_MS);
  }

  /** @param {Attempt} one */
  #remove(one) {
    this.#trace?.endAttempt(one);
    this.#open = this.#open.filter((other) => other !== one);
  }

  /** Aborts a running attempt. If it has been sent, the request is in doubt.
   * @param {Attempt} one */
  #drop(one) {
    this.#inDoubt ||= one.isSent;
    this.#remove(one);
    one.stop();
  }

  #dropAll() {
    for (const one of this.#open) this.#drop(one);
  }

  // ---- Hedging

  /** Decides whether to start a second attempt at another node while the first is still running.
   * @param {Attempt} first
   * @param {Node} next */
  #hedge(first, next) {
    const waited = performance.now() - first.began, mayTry = this.#mayTry(), { waitMs } = this.#request;
    if (waited < this.#delay) return this.#delay - waited;
    const late = this.#breaker.at(first.node), other = this.#breaker.at(next);
    // Leave the node only if another call or a probe has shown it to be faulty. One slow response must not move all watches.
    const isAtFault = late.hungAt > first.began || (!waitMs && late.isAvoided && !other.isAvoided);
    if (isAtFault && mayTry && (this.#isSafe || !first.isSent)) {
      if (waitMs || !first.isSent) this.#drop(first);
      return this.#start(next);
    }
    const hasJustFailed = other.isAvoided && other.failedAt > this.#began.monotonic;
    if (mayTry && this.#isSafe && !hasJustFailed) {
      if (this.#retryDue) return this.#start(next);
      if (!this.#isLong && !first.isAnswering && this.#pay(this.#breaker.hedges.take())) return this.#start(next);
    }
    this.#check(first.node);
    return nextLook(waited);
  }

  /** @param {boolean} hasToken */
  #pay(hasToken) {
    if (hasToken) this.#nTokens++;
    return hasToken;
  }

  /** Hedges on a new connection to the only address, which a load balancer may forward to another node. That may also be the faulty
   * node again, so late attempts are replaced. The patience doubles each time, so that a node that is merely slow can respond.
   * @param {Attempt} last */
  #hedgeInPlace(last) {
    const { node, isSent } = last, { waitMs, bytes } = this.#request, waited = performance.now() - this.#lastStart;
    const mayOverlap = this.#isSafe && this.#mayTry() && !waitMs && !this.#open.some((one) => one.isAnswering);
    if (isSent && mayOverlap && this.#open.length === 1 && this.#retryDue) return this.#start(node); // the hedge has failed, and its retry is due
    const patience = Math.max(this.#delay * 2 ** Math.max(this.#nExtra - 1, 0), isSent && this.#isLong ? LONG_DELAY_MS : 0);
    if (waited < patience) return patience - waited;
    if (isSent && (!mayOverlap || (bytes?.length ?? 0) > LARGE_BYTES)) return waited / 2; // the client may still discover another node
    // A probe cannot tell the nodes behind one address apart. When the budget is empty, a hedge takes the place of each probe.
    if ((isSent || this.#nTokens === 0) && !this.#pay(this.#breaker.hedges.take() || this.#breaker.claimCheck(node))) return nextLook(waited);
    this.#nExtra++;
    if (!isSent) return this.#raceAgainst(last, node);
    if (this.#open.length === 2) this.#drop(this.#open[0]);
    return this.#start(node);
  }

  /** Tries another address of the same name while an attempt cannot connect (Happy Eyeballs). This is not a hedge, so it needs no token.
   * @param {Node[]} nodes */
  #fallBack(nodes) {
    const last = this.#open[this.#open.length - 1], other = last.isSent ? undefined : this.#otherAddress(last.node, nodes);
    const restMs = this.#lastStart + FALLBACK_MS - performance.now();
    if (!other || restMs > 0) return other ? restMs : Infinity;
    this.#passedOver.push(last.node);
    return this.#raceAgainst(last, other);
  }

  /** Returns another node with the same URL that this call has not found unreachable and is not using.
   * One that was passed over may only be slow, so it gets another attempt as soon as that replaces no running one.
   * @param {Node} node
   * @param {Node[]} nodes */
  #otherAddress({ url }, nodes) {
    const excluded = [...this.#unreachable, ...this.#open.map((one) => one.node), ...(this.#open.length === 2 ? this.#passedOver : [])];
    return this.#breaker.choose(nodes.filter((node) => node.url === url && !excluded.includes(node)));
  }

  /** Starts an attempt that competes with one that is still connecting. If two attempts are running, the new one
   * replaces the last. The oldest goes on, because its handshake may only be slow.
   * @param {Attempt} last
   * @param {Node} node */
  #raceAgainst(last, node) {
    if (this.#open.length === 2) this.#drop(last);
    return this.#start(node, last.race);
  }

  /** Aborts the attempts that will never be sent, because another one of their race has connected first. */
  #dropOutrun() {
    for (const one of this.#open) {
      if (!one.race.winner || one.race.winner === one) continue;
      this.#noteLoss(one, one.race.winner);
      this.#drop(one);
    }
  }

  /** @param {Node} node */
  #check(node) {
    const patienceMs = this.#request.waitMs ? POLL_PATIENCE_MS : PROMPT_MS;
    if (this.#sender.settings.hedging) void this.#breaker.check(node, this.#breaker.choose(this.#nodes(), node), this.#probe, patienceMs);
  }

  // ---- Finished attempts

  /** Handles a finished attempt, and returns its response if that ends the call.
   * @param {Attempt} ended */
  #take(ended) {
    const { answer, node } = ended, other = this.#open.at(0);
    if (!answer || !this.#isFinal(answer, performance.now() - ended.began)) return void this.#fail(ended);
    const isOfNode = rankOf(answer) !== 0;
    if (isOfNode) this.#learn(ended);
    const mayDiffer = answer.failed && (!isOfNode || (this.#isWrite && other?.isSent && !this.#settles(answer)));
    if (!other || !mayDiffer) return answer;
    // The other attempt may still succeed. If it is rejected too, the outcome is certain.
    [this.#best, this.#isRefused, this.#triesLeft] = [{ ...answer, node }, true, 0];
    this.#inDoubt ||= leavesDoubt(answer);
    return undefined;
  }

  /** Reads the credential again after a 401 or a TLS failure, and returns true if the call makes another attempt with a new one.
   * An idempotency key holds for only one token or certificate, so a write that may have been applied must keep its own.
   * @param {Attempt} ended */
  async #renewCredential({ answer, node }) {
    const old = this.#credential, fresh = this.#hasRenewed ? old : await this.#sender.credentialFor(this.#request, true).catch(() => old);
    if (fresh.token === old.token && fresh.tls === old.tls) return false;
    if (this.#isWrite && ((answer && leavesDoubt(answer)) || (this.#mayBeApplied() && !isSameClient(fresh, old)))) return false;
    this.#dropAll();
    [this.#credential, this.#hasRenewed, this.#best, this.#isRefused, this.#retryDue] = [fresh, true, answer && { ...answer, node }, false, 0];
    this.#triesLeft++;
    return true;
  }

  /** @param {Answer} answer
   * @param {number} tookMs */
  #isFinal(answer, tookMs) {
    const { waitMs } = this.#request;
    if (answer.status === 304 && waitMs) return this.#triesLeft === 0 || tookMs >= waitMs / 2; // an early 304 means that the node is shutting down
    return answer.failed ? !answer.body.retryable : !isFailedBatch(answer);
  }

  /** Updates the latency, the health of the nodes and the hedge budget after a node's final response.
   * @param {Attempt} winner */
  #learn(winner) {
    const { node, began, isHedge } = winner, { failedAt, isAvoided } = this.#breaker.at(node);
    // Do not learn latencies from a node known to be slow, and cap single stalls, or slowness would come to count as normal.
    if (!this.#request.waitMs && failedAt < began) this.#latency.note(Math.min(performance.now() - began, 2 * this.#delay));
    for (const one of this.#open) this.#noteLoss(one, winner);
    // There is no refund among avoided nodes, or hedging between them could go on forever. An only address is never probed, so it stays avoided.
    if (isHedge && began === this.#lastStart && (!isAvoided || this.#nExtra !== 0)) this.#breaker.hedges.add(this.#nTokens);
  }

  /** Handles an attempt that a later one has overtaken. At the same address, only the connections that have not worked since are suspect.
   * @param {Attempt} loser
   * @param {Attempt} winner */
  #noteLoss(loser, winner) {
    if (loser.began > winner.began) return;
    if (loser.node === winner.node) this.#sender.pool.closeIdle(loser.node, winner.began);
    else this.#blame(loser.node);
  }

  /** Makes all calls avoid a node. Its idle connections are closed, because behind a load balancer they may lead to the faulty node.
   * @param {Node} node */
  #blame(node) {
    const { pool, names } = this.#sender;
    this.#breaker.avoid(node);
    pool.closeIdle(node, Infinity);
    if (this.#breaker.areAllAvoided(names.nodesOf([node.url]))) names.expire(node.url);
  }

  /** Counts a failure, and returns the pause before the next attempt: exponential backoff with full jitter. */
  #backOff() {
    return Math.random() * 100 * 2 ** Math.min(this.#failures++, 7);
  }

  /** Schedules the next attempt. It goes to another node, unless this client has hit a rate limit.
   * @param {Attempt} failed */
  #fail(failed) {
    const { node, answer, error, isSent } = failed;
    if (error && (isSent || !this.#inDoubt)) this.#why = error;
    this.#inDoubt ||= answer ? leavesDoubt(answer) : isSent;
    if (answer && answer.status !== 304 && !this.#isRefused && (!this.#best || rankOf(answer) >= rankOf(this.#best))) this.#best = { ...answer, node };
    this.#mayReuse = answer?.status === 429;
    if (answer?.status === 429) {
      const askedMs = 1000 * (parseInt(answer.headers["retry-after"] ?? "", 10) || 0);
      this.#retryDue = performance.now() + this.#backOff() + Math.min(askedMs, this.#sender.settings.timeout);
      return;
    }
    const isOverloaded = (answer?.body.results?.[0].body ?? answer?.body)?.code === "RF-OVERLOADED";
    if (isOverloaded) this.#breaker.avoid(node); // the idle connections stay, since handshakes would add to the load
    else this.#blame(node);
    const nodes = this.#nodes();
    if (!isSent && this.#continuesTry(failed, nodes)) return;
    const restMs = this.#backOff(), areAllAvoided = this.#breaker.areAllAvoided(nodes);
    if (areAllAvoided && isOverloaded && this.#triesLeft > 0 && !this.#breaker.retries.take()) this.#triesLeft = 0;
    this.#retryDue = performance.now() + (!areAllAvoided && this.#failures === 1 ? 0 : restMs);
  }

  /** True if the try of an attempt that could not connect goes on without a pause: in the rest of its race, or at
   * another address of the same name. So an unusable address family costs no tries.
   * @param {Attempt} failed
   * @param {Node[]} nodes */
  #continuesTry({ node, race }, nodes) {
    this.#unreachable.push(node);
    if (race.winner) return this.#open.includes(race.winner);
    if (this.#open.some((one) => one.race === race)) return true;
    if (this.#isRefused || !this.#otherAddress(node, nodes)) return false;
    [this.#triesLeft, this.#retryDue] = [this.#triesLeft + 1, performance.now()];
    return true;
  }

  // ---- The end

  /** @param {Answer} answer
   * @param {Node} node
   * @returns {Result} */
  #result(answer, node) {
    const inDoubt = this.#mayBeApplied() && !this.#settles(answer);
    return { ...answer, node, inDoubt, body: inDoubt && answer.failed && this.#isWrite ? { ...answer.body, write_outcome: "unknown" } : answer.body };
  }

  /** @param {string} why */
  #noAnswer(why) {
    return failure(this.#request, `no node responds: ${why}`, this.#mayBeApplied());
  }

  /** @param {unknown} reason */
  #aborted(reason) {
    for (const { node, began } of this.#request.waitMs ? [] : this.#open) {
      if (!this.#isLong && performance.now() - began >= this.#delay) this.#blame(node);
      else this.#check(node);
    }
    return abortedError(this.#request, reason, this.#mayBeApplied());
  }
}
