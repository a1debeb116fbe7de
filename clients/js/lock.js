// A distributed lock: an item with a TTL that is written only if it does not exist. Its value is
// random, so a read can resolve a write whose outcome is unknown.
import { Moment } from "./clock.js";
import { Conflict, LockLost, Locked, RingfortError } from "./errors.js";
import { pause } from "./pause.js";

const CLOCKS_MS = 500; // tolerated clock skew between nodes: the default of clock.max_ahead
const LOOK_MS = 100; // interval between clock checks, since timers stop while the machine sleeps
const GRACE_MS = 1000; // how long an aborted call waits to release a lock that it may have taken
const RELEASE_MS = 30000; // time limit for releasing the lock
const TRIES = 3; // attempts to resolve an unknown outcome, if the caller does not want to wait
const FOREIGN_MS = 3600000; // the longest remaining TTL of an item that counts as a lock whatever its value is, such as one taken with the CLI
const TOKEN = /^([0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$/; // the value of a client's lock; in 0.4.0, this client wrote a UUID with hyphens

/** @typedef {{ value: object, version: string, expiresAt?: number }} Item */
/** @typedef {object} LockedItem
 * @property {(limits: Limits) => Promise<Item | null>} get
 * @property {(value: string, ifVersion: string, limits: Limits) => Promise<{ version: string, timestamp: number, expires_at?: number }>} put
 * @property {(ifVersion: string, limits: Limits) => Promise<unknown>} delete
 * @property {(version: string, signal: AbortSignal) => Promise<unknown>} wait */
/** @typedef {{ timeout?: number, signal?: AbortSignal, skipsQueue?: boolean }} Limits */
/** @typedef {{ name: string, token: string, ttlMs: number, waitMs: number, signal?: AbortSignal }} Terms */

/** @param {unknown} error */
const isUnknown = (error) => error instanceof RingfortError && error.writeOutcome === "unknown";

/** True if waiting for another holder's item makes sense.
 * @param {Item} item */
const canBeLock = ({ value, expiresAt }) => expiresAt !== undefined && (expiresAt - Date.now() <= FOREIGN_MS || TOKEN.test(String(value)));

class Lock {
  fence = 0n;
  /** A node's permanent error for the release. An outage is not one.
   * @type {RingfortError | undefined} */
  rejection;
  #item;
  #terms;
  #version = ""; // the item's version, if it is known to be this holder's
  #mayExist = false; // a write may have taken effect
  #sent = new Moment(); // when the last successful write was sent
  #lifeMs = 0; // the TTL that the node granted, which a table's max_ttl may have shortened
  #ended = new AbortController();

  /** @param {LockedItem} item
   * @param {Terms} terms */
  constructor(item, terms) {
    this.#item = item;
    this.#terms = terms;
  }

  #leftMs() {
    return this.#lifeMs - CLOCKS_MS - this.#sent.age;
  }

  /** True while the lock is certainly held. A lost lock stays lost, even if a clock is set back. */
  get held() {
    if (this.#leftMs() <= 0) this.#lose();
    return !this.signal.aborted;
  }

  get signal() {
    return this.#ended.signal;
  }

  #lose() {
    this.#ended.abort(new LockLost(412, { code: "RF-LOCK-LOST", detail: `the lock ${this.#terms.name} is not held any more` }));
  }

  /** Takes or renews the lock. Returns false if the item has a different version, or may have one now.
   * @param {Limits} limits */
  async #write(limits) {
    const sent = new Moment(), existed = this.#mayExist;
    this.#mayExist = true;
    try {
      const { version, timestamp, expires_at: expiresAt = Infinity } = await this.#item.put(this.#terms.token, this.#version, limits);
      this.#version = version;
      if (!this.fence || this.held) [this.#sent, this.#lifeMs] = [sent, Math.min(this.#terms.ttlMs, expiresAt - timestamp)];
      return true;
    } catch (error) {
      this.#mayExist = existed || isUnknown(error);
      if (error instanceof Conflict || isUnknown(error)) return false;
      throw error;
    }
  }

  /** Reads the lock's item, and returns it if it belongs to another holder.
   * @param {Limits} limits */
  async #read(limits) {
    const item = await this.#item.get(limits);
    this.#version = item && String(item.value) === this.#terms.token ? item.version : "";
    return this.#version ? null : item;
  }

  /** Waits for the item to change. The time limit is enforced here, because a long poll starts again when it moves to another node.
   * @param {string} version
   * @param {number} ms */
  async #waitForChange(version, ms) {
    const enough = new AbortController(), changed = this.#item.wait(version, enough.signal);
    await pause(Math.ceil(ms), this.#terms.signal, changed);
    enough.abort();
    await changed.catch((error) => error === enough.signal.reason || Promise.reject(error));
  }

  /** Takes the lock. If an unknown outcome turns out to be a success, the item is written again, because only then is its expiry
   * known. The signal never aborts a write, which could otherwise take effect after the release. */
  async acquire() {
    const { name, waitMs, signal } = this.#terms, deadline = performance.now() + waitMs;
    signal?.throwIfAborted();
    for (let lateTries = TRIES; !(await this.#write({}) && this.#leftMs() > 0); ) {
      let other = await this.#read({ signal });
      while (other && canBeLock(other) && performance.now() < deadline) {
        await this.#waitForChange(other.version, deadline - performance.now());
        other = await this.#read({ signal });
      }
      if (other && !canBeLock(other)) {
        throw new RingfortError(409, { code: "RF-NOT-A-LOCK", detail: `the item ${name} is not a lock, because it expires late or never: use another key for the lock` });
      }
      if (performance.now() >= deadline) lateTries--;
      if (other || lateTries === 0) throw new Locked(412, { code: "RF-LOCKED", detail: `the lock ${name} was not free in time` });
    }
    this.fence = BigInt(`0x${this.#version.split("-")[0]}`); // the version's timestamp, which exceeds that of every earlier version
  }

  /** Aborts the lock's signal when the lock expires, even while a renewal hangs. */
  async guard() {
    while (this.held) await pause(Math.min(this.#leftMs(), LOOK_MS), this.signal);
  }

  async keep() {
    while (this.held) {
      await pause(LOOK_MS, this.signal);
      const limits = { timeout: Math.max(1000, this.#lifeMs / 4), signal: this.signal, skipsQueue: true }; // a hung node must leave time to try another
      try {
        if (!this.held || this.#sent.age < this.#lifeMs / 3 - LOOK_MS || await this.#write(limits)) continue;
        await this.#read(limits);
        if (!this.#version) this.#lose();
      } catch {
        // the renewal is retried while the lock is still held
      }
    }
  }

  /** Releases the lock. If that fails, the item expires. Returns true if somebody else removed or replaced the item before its expiry. */
  async release() {
    this.#lose();
    const enough = new AbortController(), timer = setTimeout(() => enough.abort(), Math.min(this.#terms.ttlMs, RELEASE_MS));
    return this.#remove({ signal: enough.signal, skipsQueue: true }).finally(() => clearTimeout(timer));
  }

  /** @param {Limits} limits */
  async #remove(limits) {
    // Allow one extra attempt, because a renewal that is still in flight may make one fail.
    for (let left = this.#mayExist ? TRIES + 1 : 0, inDoubt = false; left > 0; left--) {
      try {
        if (!this.#version) await this.#read(limits);
        if (!this.#version) return !inDoubt && this.#leftMs() > 0;
        await this.#item.delete(this.#version, limits);
        break;
      } catch (error) {
        if (!(error instanceof Conflict || isUnknown(error))) {
          if (error instanceof RingfortError && error.code && !error.problem.retryable && error.writeOutcome !== "applied") this.rejection = error;
          break;
        }
        inDoubt ||= isUnknown(error);
        this.#version = "";
      }
    }
    return false;
  }
}

/** @template T
 * @param {LockedItem} item
 * @param {Terms} terms
 * @param {(lock: { fence: bigint, held: boolean, signal: AbortSignal }) => T | Promise<T>} work
 * @returns {Promise<T>} */
export async function holdLock(item, terms, work) {
  const lock = new Lock(item, terms), { signal } = terms, acquired = lock.acquire();
  await pause(Infinity, signal, acquired);
  if (signal?.aborted) {
    await pause(GRACE_MS, undefined, acquired.finally(() => lock.release()));
    throw signal.reason;
  }
  let result, wasHeld;
  try {
    await acquired;
    void lock.guard();
    void lock.keep();
    result = await work({ fence: lock.fence, signal: lock.signal, get held() { return lock.held; } });
    wasHeld = lock.held;
  } finally {
    if (await lock.release()) wasHeld = false;
  }
  if (!wasHeld) throw lock.signal.reason;
  if (lock.rejection) throw lock.rejection;
  return result;
}
