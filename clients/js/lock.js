// A lock: an item with a time to live, which is written only while there is none. Its value is random, so that a read settles a write
// whose outcome is unknown.
import { Conflict, LockLost, Locked, RingfortError } from "./errors.js";
import { pause } from "./pause.js";

const CLOCKS_MS = 500; // by which the clocks of the nodes may differ: the default of clock.max_ahead
const RETRY_MS = 100; // after a write that has failed
const TRIES = 3; // to settle an unknown outcome, when nobody wants to wait

/** @typedef {{ value: object, version: string }} Item */
/** @typedef {object} LockedItem
 * @property {(timeoutMs?: number) => Promise<Item | null>} get
 * @property {(value: string, ifVersion: string, timeoutMs?: number) => Promise<{ version: string }>} put
 * @property {(ifVersion: string) => Promise<void>} delete
 * @property {(version: string, ms: number) => Promise<unknown>} wait */
/** @typedef {{ name: string, token: string, ttlMs: number, waitMs: number, signal?: AbortSignal }} Terms */

/** @param {unknown} error */
const isUnknown = (error) => error instanceof RingfortError && error.writeOutcome === "unknown";

class Lock {
  fence = 0n;
  #item;
  #terms;
  #version = ""; // of the item, as far as it is known to be this lock's
  #mayExist = false; // a write may have taken effect
  #sent = 0; // of the last write that has succeeded
  #until = 0;
  #ended = new AbortController();

  /** @param {LockedItem} item
   * @param {Terms} terms */
  constructor(item, terms) {
    this.#item = item;
    this.#terms = terms;
  }

  get held() {
    return performance.now() < this.#until;
  }

  get signal() {
    return this.#ended.signal;
  }

  #lose() {
    this.#until = 0;
    this.#ended.abort(new LockLost(412, { code: "RF-LOCK-LOST", detail: `the lock ${this.#terms.name} is not held any more` }));
  }

  /** false: the item has another version, or may have now.
   * @param {number} [timeoutMs] */
  async #write(timeoutMs) {
    const sent = performance.now(), existed = this.#mayExist;
    this.#mayExist = true;
    try {
      this.#version = (await this.#item.put(this.#terms.token, this.#version, timeoutMs)).version;
    } catch (error) {
      this.#mayExist = existed || isUnknown(error);
      if (error instanceof Conflict || isUnknown(error)) return false;
      throw error;
    }
    if (!this.fence || this.held) [this.#sent, this.#until] = [sent, sent + this.#terms.ttlMs - CLOCKS_MS]; // a lock that was lost stays lost
    return true;
  }

  /** Returns the item of another holder.
   * @param {number} [timeoutMs] */
  async #read(timeoutMs) {
    const item = await this.#item.get(timeoutMs);
    this.#version = item && String(item.value) === this.#terms.token ? item.version : "";
    return this.#version ? null : item;
  }

  /** After an unknown outcome, the item that turns out to be this lock's is written again: only then its expiry is known. */
  async acquire() {
    const { name, waitMs, signal } = this.#terms, deadline = performance.now() + waitMs;
    signal?.throwIfAborted();
    for (let lateTries = TRIES; !(await this.#write() && this.held); ) {
      signal?.throwIfAborted();
      let other = await this.#read();
      while (other && performance.now() < deadline) {
        await this.#item.wait(other.version, Math.max(1, deadline - performance.now()));
        other = await this.#read();
      }
      if (performance.now() >= deadline) lateTries--;
      if (other || lateTries === 0) throw new Locked(412, { code: "RF-LOCKED", detail: `the lock ${name} was not free in time` });
    }
    this.fence = BigInt(`0x${this.#version.split("-")[0]}`); // the time of the version, which is above that of every earlier one
  }

  /** Aborts the signal in time, also while a renewal hangs. */
  async guard() {
    while (this.held) await pause(this.#until - performance.now(), this.signal);
    this.#lose();
  }

  async keep() {
    const timeoutMs = Math.max(1000, this.#terms.ttlMs / 4); // a node that hangs must leave time to ask another one
    while (this.held) {
      await pause(Math.max(RETRY_MS, this.#sent + this.#terms.ttlMs / 3 - performance.now()), this.signal);
      try {
        if (!this.held || await this.#write(timeoutMs)) continue;
        await this.#read(timeoutMs);
        if (!this.#version) this.#lose();
      } catch {
        // tried again while there is time
      }
    }
  }

  /** If this fails, the item expires. */
  async release() {
    this.#lose();
    // One more try, since a renewal that is still on its way may fail one.
    for (let left = this.#mayExist ? TRIES + 1 : 0; left > 0; left--) {
      try {
        if (!this.#version) await this.#read();
        if (this.#version) await this.#item.delete(this.#version);
        return;
      } catch (error) {
        if (!(error instanceof Conflict || isUnknown(error))) return;
        this.#version = "";
      }
    }
  }
}

/** @template T
 * @param {LockedItem} item
 * @param {Terms} terms
 * @param {(lock: { fence: bigint, held: boolean, signal: AbortSignal }) => T | Promise<T>} work
 * @returns {Promise<T>} */
export async function holdLock(item, terms, work) {
  const lock = new Lock(item, terms);
  let result, wasHeld;
  try {
    await lock.acquire();
    void lock.guard();
    void lock.keep();
    result = await work({ fence: lock.fence, signal: lock.signal, get held() { return lock.held; } });
    wasHeld = lock.held;
  } finally {
    await lock.release();
  }
  if (!wasHeld) throw lock.signal.reason;
  return result;
}
