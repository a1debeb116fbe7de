// The reader of a table's changes. The logs of the members say which keys have changed, and a read says what they hold now.
// docs/changes.md has the rules, which all readers share.
import { RingfortError, passes } from "./errors.js";
import { pause } from "./pause.js";

const REST_MS = 200; // between rounds that leave nothing to read
const RING_MS = 1000; // for which the members are taken as known
const CURSOR_MS = 5000; // between cursors without a change: the logs go on for other tables
const OUTAGE_MS = 1000; // at most, between the tries during an outage
const SLOW_MS = 1000; // a log that takes so long to fail holds the others up
const SKIP_MS = 5000; // for which it is then left out
const BATCH_MAX = 512;
const KNOWN_BYTES = 16 << 20; // of each of the two generations of remembered keys
const ENTRY_BYTES = 200; // that such a key takes besides its text
const FORMAT = "1";

/** @typedef {{ id: string, name: string, state: string, alive: boolean }} Member */
/** @typedef {{ key?: string, key_b64?: string, version?: string }} Logged */
/** @typedef {{ changes: Logged[], position: string, at_end: boolean, gap: boolean, time: number, horizon: number, member_id: string, table_id: string }} LogPage */
/** @typedef {{ key: string | Uint8Array, version: string }} Item */
/** @typedef {{ kind: string, key?: string | Uint8Array, item?: Item, cursor?: string, time?: number }} Change */
/** @typedef {object} Cluster
 * @property {(request: object) => Promise<any>} send returns the body of a success
 * @property {(ring: object) => unknown} takeRing
 * @property {() => boolean} isClosed
 * @property {(body: object) => Item} itemOf */
/** @typedef {{ table: string, prefix: Uint8Array, prefixText: string, cursor?: string, follow: boolean, signal?: AbortSignal }} Terms */

/** How far each member's log was read. */
class Cursor {
  table = ""; // its id; without one, the table has to be listed
  time = 0;
  /** By id: position and horizon.
   * @type {Record<string, [string, number]>} */
  members = {};

  /** @param {string} prefix
   * @param {string} [text] */
  constructor(prefix, text) {
    this.prefix = prefix;
    if (!text) return;
    let saved;
    try {
      const given = String(text).trim();
      saved = given[0] === FORMAT && JSON.parse(atob(given.slice(1).replaceAll("-", "+").replaceAll("_", "/")));
    } catch {
      // as below
    }
    if (!saved?.members) throw new TypeError("the cursor is not the text of one that changes() has given");
    if (saved.prefix === prefix) [this.table, this.time, this.members] = [saved.table, saved.time, saved.members];
  }

  /** @returns {Change} */
  line() {
    const text = btoa(JSON.stringify(this)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
    return { kind: "cursor", cursor: FORMAT + text, time: this.time };
  }

  /** Records up to this time can only be copies of what was read. */
  horizon() {
    const horizons = Object.values(this.members).map(([, horizon]) => horizon);
    return horizons.length === 0 ? 0 : Math.min(...horizons);
  }

  /** @param {LogPage} page */
  pass(page) {
    this.members[page.member_id] = [page.position, page.at_end ? page.horizon : this.members[page.member_id][1]];
  }
}

/** The version of the last line of each recent key; null: it was deleted. */
class Known {
  /** @type {Map<string, string | null>[]} */
  #generations = [new Map(), new Map()];
  #bytes = 0;

  /** @param {string} key */
  get(key) {
    return this.#generations.find((one) => one.has(key))?.get(key);
  }

  /** @param {string} key
   * @param {string | null} version */
  set(key, version) {
    if (this.#bytes > KNOWN_BYTES) [this.#generations, this.#bytes] = [[new Map(), this.#generations[0]], 0];
    this.#generations[0].set(key, version);
    this.#bytes += key.length + ENTRY_BYTES;
  }
}

export class Feed {
  #cluster;
  #terms;
  #path;
  #cursor;
  #known = new Known();
  /** Without those that have left.
   * @type {Member[]} */
  #members = [];
  #nReplicas = 0;
  /** Another region of a `local` table has other states, so it counts as another table. */
  #localTo = "";
  #ringDue = 0;
  /** By the id of a member that hangs.
   * @type {Map<string, number>} */
  #logDue = new Map();
  /** By the JSON text of a key; false: a read of all replicas has failed.
   * @type {Map<string, boolean>} */
  #wanted = new Map();

  /** @param {Cluster} cluster
   * @param {Terms} terms */
  constructor(cluster, terms) {
    this.#cluster = cluster;
    this.#terms = terms;
    this.#path = `/api/v1/tables/${encodeURIComponent(terms.table)}`;
    this.#cursor = new Cursor(terms.prefixText, terms.cursor);
  }

  /** @returns {AsyncGenerator<Change, void>} */
  async *[Symbol.asyncIterator]() {
    for (let cursorDue = 0; ; ) {
      this.#terms.signal?.throwIfAborted();
      await this.#readRing();
      const round = this.#cursor.table ? await this.#readLogs() : undefined;
      const hasLines = yield* (this.#cursor.table ? this.#readItems() : this.#list());
      const ends = round?.hasCaughtUp && !this.#terms.follow;
      if (this.#cursor.table && (hasLines || ends || performance.now() >= cursorDue)) {
        cursorDue = performance.now() + CURSOR_MS;
        yield this.#cursor.line();
      }
      if (ends) return;
      if (round?.rests || !this.#cursor.table) await pause(REST_MS, this.#terms.signal);
    }
  }

  /** Once the feed has begun, it waits out any outage.
   * @param {object} request */
  async #insist(request) {
    for (;;) {
      try {
        return await this.#cluster.send(request);
      } catch (error) {
        if (this.#members.length === 0 || !passes(error) || this.#cluster.isClosed()) throw error;
      }
      await pause(Math.random() * OUTAGE_MS, this.#terms.signal);
    }
  }

  /** A new member holds the horizon where it is, until it was read to its end. */
  async #readRing() {
    if (performance.now() < this.#ringDue) return;
    /** @type {{ nodes: Member[], n: number, local_to?: string }} */
    const ring = await this.#insist({ method: "GET", path: "/api/v1/ring", params: { table: this.#terms.table } });
    this.#cluster.takeRing(ring);
    this.#members = ring.nodes.filter(({ state }) => state !== "left");
    [this.#nReplicas, this.#localTo, this.#ringDue] = [ring.n, ring.local_to ?? "", performance.now() + RING_MS];
    const horizon = this.#cursor.horizon();
    for (const { id } of this.#members) this.#cursor.members[id] ??= ["", horizon];
  }

  /** null: the member cannot answer now, which holds nothing up. It may not know a new table yet.
   * @param {Member} member
   * @param {string} position
   * @param {number} horizon
   * @returns {Promise<LogPage | null>} */
  async #readLog({ id, name, alive }, position, horizon) {
    const params = { member: name, position: position || undefined, prefix: this.#terms.prefix, newer_than: horizon };
    const began = performance.now();
    if (began < (this.#logDue.get(id) ?? 0)) return null;
    try {
      const page = alive && await this.#cluster.send({ method: "GET", path: `${this.#path}/log`, params, tries: 2 });
      return page?.member_id === id ? page : null;
    } catch (error) {
      if (!(error instanceof RingfortError) || this.#cluster.isClosed()) throw error;
      if (performance.now() - began >= SLOW_MS) this.#logDue.set(id, performance.now() + SKIP_MS);
      if (passes(error) || error.status >= 500 || ["RF-TABLE-NOT-FOUND", "RF-NODE-NOT-FOUND"].includes(error.code)) return null;
      const why = error.code === "RF-ROUTE-NOT-FOUND" ? "it, or the node that was asked, runs a release without a change log" : error.problem.detail;
      throw new RingfortError(error.status, { ...error.problem, detail: `cannot read the log of ${name}: ${why}` });
    }
  }

  /** The ends of the logs are taken first, so a write during the listing is read afterwards.
   * @returns {AsyncGenerator<Change, boolean>} whether a member has answered */
  async *#list() {
    for (const member of this.#members) {
      let page = await this.#readLog(member, "end", 0);
      while (page && !page.at_end) page = await this.#readLog(member, page.position, 0);
      if (page) this.#cursor.pass(page);
      this.#cursor.table = page ? page.table_id + this.#localTo : this.#cursor.table;
    }
    if (!this.#cursor.table) return false;
    this.#known = new Known();
    yield { kind: "begin" };
    const params = { values: true, limit: 1000, prefix: this.#terms.prefix, cursor: undefined };
    do {
      const page = await this.#insist({ method: "GET", path: `${this.#path}/items`, params });
      for (const body of page.items) {
        const item = this.#cluster.itemOf(body);
        yield { kind: "item", key: item.key, item };
      }
      params.cursor = page.cursor;
    } while (params.cursor);
    yield { kind: "end" };
    return true;
  }

  /** Reads a page of each log, and notes its keys. After a gap the cursor has no table. */
  async #readLogs() {
    const cursor = this.#cursor, horizon = cursor.horizon(), pages = [];
    for (const member of this.#members) {
      const page = await this.#readLog(member, cursor.members[member.id][0], horizon);
      if (page) pages.push(page);
    }
    if (pages.some((page) => page.gap || page.table_id + this.#localTo !== cursor.table)) {
      cursor.table = "";
      await pause(REST_MS, this.#terms.signal); // members may differ for a while
      return undefined;
    }
    for (const page of pages) {
      cursor.pass(page);
      for (const { version, ...named } of page.changes) {
        const key = JSON.stringify({ key: named.key, key_b64: named.key_b64 });
        if (!version || (this.#known.get(key) ?? "") < version) this.#wanted.set(key, true);
      }
    }
    const nEnds = pages.filter((page) => page.at_end).length;
    // Until then, a member that has left holds the horizon for the rows that only it had.
    if (nEnds === this.#members.length) cursor.members = Object.fromEntries(this.#members.map(({ id }) => [id, cursor.members[id]]));
    const hasCaughtUp = nEnds !== 0 && nEnds === this.#members.filter(({ alive }) => alive).length;
    if (hasCaughtUp) cursor.time = Math.max(cursor.time, Math.min(...pages.map(({ time }) => time)));
    return { hasCaughtUp, rests: nEnds === pages.length };
  }

  /** A row that only one replica has must be found now: its later copies may be too old to be named again.
   * @param {string[]} keys
   * @returns {Promise<{ status: number, body: import("./errors.js").Problem }[]>} */
  async #readBatch(keys) {
    const operations = keys.map((key) => ({ op: "get", ...JSON.parse(key), ...(this.#wanted.get(key) ? { r: this.#nReplicas } : { consistency: "strong" }) }));
    try {
      return (await this.#insist({ method: "POST", path: "/api/v1/batch", json: { table: this.#terms.table, operations } })).results;
    } catch (error) {
      if (!(error instanceof RingfortError) || error.status !== 413) throw error;
      return keys.map(() => ({ status: 413, body: /** @type {RingfortError} */ (error).problem }));
    }
  }

  /** @returns {AsyncGenerator<Change, boolean>} whether there was a line */
  async *#readItems() {
    let hasLines = false;
    for (let most = BATCH_MAX; this.#wanted.size !== 0; ) {
      const keys = [];
      for (const key of this.#wanted.keys()) if (keys.push(key) >= most) break;
      let waits = false;
      for (const [i, { status, body }] of (await this.#readBatch(keys)).entries()) {
        const key = keys[i];
        if (status < 400 || body.code === "RF-ITEM-NOT-FOUND") {
          const item = this.#cluster.itemOf(status < 400 ? body : JSON.parse(key)), isNews = status < 400 || this.#known.get(key) !== null;
          this.#wanted.delete(key);
          this.#known.set(key, status < 400 ? item.version : null);
          hasLines ||= isNews;
          if (isNews) yield status < 400 ? { kind: "item", key: item.key, item } : { kind: "deleted", key: item.key };
        } else if (status === 413 && keys.length > 1) most = keys.length >> 1;
        else if (this.#wanted.get(key) && status !== 429) this.#wanted.set(key, false);
        else if (body.retryable) waits = true;
        else throw new RingfortError(status, body);
      }
      if (waits) await pause(Math.random() * OUTAGE_MS, this.#terms.signal);
    }
    return hasLines;
  }
}
