// Client for the Ringfort key-value store. ringfort.d.ts has the types and says what each method does.
import { randomUUID } from "node:crypto";
import { isWrite } from "./call.js";
import { variable } from "./credentials.js";
import { Conflict, RingfortError, SiblingsError, errorOf, printable } from "./errors.js";
import { readFeed } from "./feed.js";
import { parseJson, refuseInexact, toJson } from "./json.js";
import { holdLock } from "./lock.js";
import { shuffled } from "./names.js";
import { pause } from "./pause.js";
import { Ring } from "./ring.js";
import { Sender } from "./sender.js";
import { mayFallBack } from "./stamps.js";

export { Conflict, LockLost, Locked, Refused, RingfortError, SiblingsError } from "./errors.js";

const PAGE_MAX = 1000; // items
const WAIT_S = 30; // for one request of `watch`
const RING_MS = 60000; // after which the ring is read again: it says which nodes are alive
const TIMEOUT_MAX_MS = 2e9; // a timer for more fires at once
const UPDATE_PAUSE_MS = [4, 250]; // the first and the last bound of the pause between the tries of `update`
const DELETES_MAX = 250; // in one batch of `deletePrefix`

const isGiven = (value) => value !== undefined && value !== null;
const toBase64 = (value) => toBytes(value).toString("base64");
const keyOf = (key) => (typeof key === "string" ? { key: wellFormed(key) } : { key_b64: toBase64(key) });

/** UTF-8 has U+FFFD for half a surrogate pair, which would be another key. */
function wellFormed(key) {
  if (typeof key === "string" && /\p{Surrogate}/u.test(key)) throw new TypeError("the key has half of a surrogate pair");
  return key;
}

/** JSON has null for NaN and its like, which a node takes for "not given". It checks all else itself. */
function numberOf(name, given) {
  if (isGiven(given) && (JSON.stringify(given) ?? "null") === "null") throw new TypeError(`${name} is a finite number`);
  return given;
}

/** A node counts whole seconds. An item lives at least as long as was asked. */
const ttlOf = (ttl) => numberOf("ttl", typeof ttl === "number" ? Math.ceil(ttl) : ttl);

/** The text "false", as from a variable or a query, would count as true. */
const flagOf = (given) => Boolean(given) && given !== "false" && given !== "0";

function toBytes(given) {
  if (typeof given === "string" || given instanceof ArrayBuffer) return Buffer.from(given);
  if (ArrayBuffer.isView(given)) return Buffer.from(given.buffer, given.byteOffset, given.byteLength);
  throw new TypeError(`keys and values are strings or bytes, not ${given === null ? "null" : typeof given}`);
}

/** Anything else in place of the options would be ignored: `put(key, value, 60)` would never expire, and `items("a")` list all keys. */
function optionsOf(method, given) {
  const options = given ?? {};
  if (typeof options !== "object" || Array.isArray(options) || ArrayBuffer.isView(options) || options instanceof Date) {
    const example = { put: "ttl", putJson: "ttl", update: "ttl", patch: "ttl", mergePatch: "ttl", incr: "min", items: "prefix", watchItems: "prefix", page: "prefix", query: "limit", queryPage: "limit", changes: "cursor", lock: "ttl" }[method] ?? "table";
    throw new TypeError(`${method} takes its options as an object, such as { ${example}: … }`);
  }
  if (options instanceof AbortSignal) throw new TypeError(`${method} takes a signal among its options, as { signal }`);
  if (isGiven(options.signal) && !options.signal.addEventListener) throw new TypeError("signal is an AbortSignal, such as AbortSignal.timeout(2000)");
  return options;
}

/** A mistyped option would have no effect. It gets a warning and no error, since programs may pass objects with more members.
 * A condition gets an error: without it, the write would replace what it was meant to spare. */
const warned = new Set();
function warnOfOthers(method, others) {
  const condition = Object.keys(others).find((option) => /^if[_-]?(version|match|none|not|absent|exist)/i.test(option) && others[option] !== undefined);
  if (condition) throw new TypeError(printable(`${method} has no option "${condition}": put and delete take a condition, as ifVersion or ifExists`));
  for (const name of Object.keys(others).map((option) => `${method} has no option "${option}"`)) {
    if (!warned.has(name)) process.emitWarning(printable(name), "RingfortWarning");
    warned.add(name);
  }
}

function itemOf(body, key) {
  const siblings = Array.isArray(body.siblings) ? body.siblings.map((one) => Buffer.from(one.value, "base64")) : [];
  const item = {
    key: key ?? body.key ?? Buffer.from(body.key_b64 ?? "", "base64"),
    value: Buffer.from(body.merged ? "" : body.value ?? "", "base64"), // what was merged is a change, and not the value
    version: body.version ?? "",
    timestamp: body.timestamp ?? 0,
    expiresAt: body.expires_at,
    context: body.context,
    siblings,
  };
  // Whoever took one value for several and wrote that back with the context would delete the others.
  const get = () => {
    const detail = `the item has ${siblings.length} values: merge item.siblings, and put the result with item.context`;
    throw new SiblingsError(300, { code: "RF-SIBLINGS", detail });
  };
  return siblings.length === 0 ? item : Object.defineProperty(item, "value", { get, enumerable: false });
}

/** Takes lists apart at commas and white space, removes closing slashes, and shuffles. */
function split(urls) {
  const found = [urls].flat().join().match(/[^,\s]+/g) ?? [];
  return shuffled(found).map((url) => url.replace(/\/+$/, ""));
}

/** A RINGFORT_URLS that lacks RINGFORT_URL is left over from another cluster. */
function urlsOfEnvironment() {
  const all = split(variable("URLS")), first = split(variable("URL") ?? all[0] ?? "https://127.0.0.1:7443");
  return first.every((url) => all.includes(url)) ? [...first, ...all] : first;
}

function urlList(urls) {
  const found = isGiven(urls) ? split(urls) : urlsOfEnvironment();
  // The text is not quoted: it may be a token in the wrong place.
  if (found.length === 0 || !found.every((url) => /^https:\/\/[^/]/i.test(url))) throw new TypeError("the URLs of nodes look like https://host:7443");
  return [...new Set(found)];
}

/** A key makes repeated requests one write. It needs a majority of the replicas, so writes with a `w` of their own get none. */
function idempotencyOf(wanted, own, writes) {
  if (isGiven(own)) return { "Idempotency-Key": String(own) };
  return !wanted || writes.some(({ w }) => w !== undefined && w !== null) ? {} : { "Idempotency-Key": randomUUID() };
}

function operationOf({ op, key, value, table, consistency, ttl, context, w, ...others }) {
  warnOfOthers("an operation of batch", others);
  return { op, ...keyOf(key), value: value === undefined ? value : toBase64(value), table, consistency, ttl: ttlOf(ttl), context, w: numberOf("w", w) };
}

function conditionOf(version, exists) {
  if (flagOf(exists) && version !== undefined) throw new TypeError("give ifVersion or ifExists, not both");
  if (flagOf(exists)) return { "If-Match": "*" };
  if (version === undefined) return undefined; // null, as from `item && item.version`, must not make the write unconditional
  if (version === null) throw new TypeError('ifVersion is a version, or "" for an item that must not exist');
  return version === "" ? { "If-None-Match": "*" } : { "If-Match": `"${version}"` };
}

/** JSON.stringify refuses a BigInt, and writes null for NaN. */
function integerOf(name, given) {
  if (typeof given !== "bigint" && !Number.isSafeInteger(given)) throw new TypeError(`${name} is a whole number, and from 2^53 on a BigInt`);
  return `"${name === "by" ? "value" : name}":${given}`;
}

function limitOf(given) {
  const limit = given ?? Infinity;
  if (limit !== Infinity && !(Number.isInteger(limit) && limit >= 0)) throw new TypeError("limit is a whole number of items");
  return limit;
}

function listingOf(method, options) {
  const { table, prefix, start, end, reverse, limit, values = false, consistency, signal, ...others } = optionsOf(method, options);
  warnOfOthers(method, others);
  const bytes = (key) => (isGiven(key) ? toBytes(typeof key === "number" ? String(key) : wellFormed(key)) : undefined);
  const params = { prefix: bytes(prefix), start: bytes(start), end: bytes(end), reverse: flagOf(reverse) || undefined, values, consistency };
  return { table, limit: limitOf(limit), params, signal, needsOrder: [start, end, params.reverse].some(isGiven) };
}

/** JSON omits undefined members and the entries of a Map. The query would lose those conditions, and match other items. */
function checkWhere(where) {
  if (where instanceof Map) throw new TypeError("where is a plain object, not a Map");
  for (const [name, value] of where && typeof where === "object" ? Object.entries(where) : []) {
    if (["undefined", "function", "symbol"].includes(typeof value)) throw new TypeError(printable(`"${name}" in where has no JSON value`));
    checkWhere(value);
  }
}

function queryOf(method, index, where, options) {
  const { table, group, reverse, limit, values, consistency, signal, ...others } = optionsOf(method, options);
  warnOfOthers(method, others);
  if (typeof index !== "string") throw new TypeError(`${method} takes the name of an index as its first argument`);
  checkWhere(where);
  const { key, key_b64 } = isGiven(group) ? keyOf(group) : {};
  const members = { where, group: key, group_b64: key_b64, reverse: flagOf(reverse), values: flagOf(values), consistency };
  return { table, index, group, limit: limitOf(limit), members, signal };
}

/** Yields up to `limit` items. readPage(size, cursor) returns a page, and is never asked for more than the rest of the limit. */
async function* walkPages(readPage, limit) {
  for (let cursor, left = limit; left > 0; ) {
    const page = await readPage(Math.min(left, PAGE_MAX), cursor);
    left -= page.items.length;
    cursor = page.cursor;
    yield* page.items;
    if (cursor === undefined) return;
  }
}

const pageSizeOf = (limit) => (limit === Infinity ? undefined : Math.min(limit, PAGE_MAX));

function itemsOf(page, needsOrder) {
  if (needsOrder && !page.ordered) {
    const detail = "the listing is not in order: that needs a table with key_groups, and keys of one group";
    throw new RingfortError(400, { code: "RF-BAD-QUERY", detail });
  }
  return page.items.map((item) => itemOf(item));
}

export class Client {
  #sender; // private, so that a printed client does not show the token
  #membersDue = 0;
  #firstRings = new Map(); // table -> the read of its ring, until one has been answered

  constructor(urls, options) {
    if (urls?.constructor === Object) [urls, options] = [undefined, urls];
    const { token, tokenFile, clientCert, clientKey, ca, table = "default", tries = 5, timeout = 10000, maxConnections = 64, route = false,
      idempotencyKeys = true, stamps = true, hedging = true, traceparent, tracer, ...others } =
      optionsOf("Client", options);
    warnOfOthers("Client", others);
    for (const [name, count] of Object.entries({ tries, maxConnections })) {
      if (!(count >= 1) || Math.floor(count) !== Number(count)) throw new TypeError(`${name} is a whole number from 1 on`);
    }
    if (!(timeout > 0)) throw new TypeError("timeout is a number of milliseconds above 0");
    if (isGiven(tracer) && typeof tracer.startActiveSpan !== "function") throw new TypeError('tracer is a Tracer of OpenTelemetry, such as trace.getTracer("ringfort")');
    Object.assign(this, { urls: urlList(urls), table, tries: Number(tries), timeout: Math.min(timeout, TIMEOUT_MAX_MS), route: flagOf(route),
      idempotencyKeys: flagOf(idempotencyKeys), stamps: flagOf(stamps), hedging: flagOf(hedging), closed: false, rings: new Map(), ringDue: new Map() });
    this.#sender = new Sender(this, { token, tokenFile, clientCert, clientKey, ca, maxConnections: Number(maxConnections), traceparent, tracer });
  }

  close() {
    this.closed = true;
    this.#sender.pool.close();
  }

  // ---- Requests

  async #checked(answer) {
    const { status, body, failed } = await answer;
    if (failed) throw errorOf(status, body, false);
    return body;
  }

  /** Returns the live replicas of the key that the client may use, in order of preference, and all its replicas. Updates follow the
   * order of the ring, since one coordinator can combine their writes. */
  #route(ring, key, isUpdate) {
    const { names } = this.#sender, given = ring && !this.route && names.nodesOf(this.urls);
    if (!ring || (given && !ring.distinguishes(given))) return { preferred: [], replicas: [] };
    const replicas = ring.nodes(toBytes(key)), alive = replicas.filter((member) => member.alive);
    if (!given) return { preferred: names.nodesOf((isUpdate ? alive : shuffled(alive)).map(({ client }) => `https://${client}`)), replicas };
    const place = (node) => alive.findIndex(({ client }) => client === node.address || client === node.authority);
    const preferred = given.filter((node) => place(node) >= 0);
    return { preferred: isUpdate ? preferred.sort((a, b) => place(a) - place(b)) : preferred, replicas };
  }

  #takeMembers({ nodes, region }) {
    const members = shuffled(nodes.filter((node) => node.state !== "left" && node.region === region));
    this.#sender.members = members.sort((a, b) => b.alive - a.alive).map(({ client }) => `https://${client}`);
    this.#membersDue = performance.now() + RING_MS;
  }

  /** Before a request that any node may get. A client that routes then outlives the nodes of `urls`. */
  async #meetMembers({ method, signal }) {
    if (!this.route || performance.now() < this.#membersDue) return;
    this.#membersDue = performance.now() + 1000;
    const answer = await this.#sender.send({ method: "GET", path: "/api/v1/ring", preparesWrite: method !== "GET", skipsQueue: true, signal });
    if (!answer.failed) this.#takeMembers(answer.body);
  }

  async #readRing(table, next, skipsQueue) {
    const { signal, timeout } = next;
    const request = { method: "GET", path: "/api/v1/ring", params: { table }, tables: [table], preparesWrite: isWrite(next), skipsQueue, signal, timeout };
    const { failed, body, node } = await this.#sender.send(request);
    this.#firstRings.delete(table);
    if (failed || !this.#sender.regions.take(table, node, body)) return;
    this.ringDue.set(table, performance.now() + RING_MS);
    this.rings.set(table, new Ring(body));
    if (this.route) this.#takeMembers(body);
  }

  /** Before a request about a table. Its ring has the routes, and says whether the client must stay in a region, so all calls wait for the first one. */
  async #meetTable(table, next) {
    const { names } = this.#sender;
    if (!this.route && this.urls.length === 1 && !names.isReady(this.urls)) await names.wait(this.urls, next.signal);
    if (!this.route && names.isOneHost(this.urls)) return;
    if (this.#firstRings.has(table)) await pause(Infinity, next.signal, this.#firstRings.get(table));
    const isRepeat = this.#firstRings.has(table), isFirst = !this.ringDue.has(table) || isRepeat;
    if (!isFirst && performance.now() < this.ringDue.get(table)) return;
    this.ringDue.set(table, performance.now() + 1000);
    // When the first read has failed, all calls that waited for it repeat it. The queue limits their connections.
    const read = this.#readRing(table, next, next.skipsQueue || !isRepeat);
    if (isFirst) this.#firstRings.set(table, read);
    await read;
  }

  /** To any node that may serve the table. */
  async #ofTable(table, request, first) {
    await this.#meetTable(table, request);
    return this.#sender.send({ ...request, tables: [table] }, first);
  }

  /** To a replica of the key, if the client can reach one. */
  async #ofKey(table, key, request) {
    await this.#meetTable(table, request);
    const ring = this.rings.get(table), { preferred, replicas } = this.#route(ring, key, request.method === "PATCH");
    const answer = await this.#sender.send({ ...request, tables: [table], isAboutItems: true }, preferred);
    const isExpected = (name) => replicas.some((member) => member.name === name) || ring.farNames.includes(name);
    const hasMoved = replicas.length !== 0 && answer.headers["ringfort-replicas"]?.split(",").every(isExpected) === false;
    if (hasMoved) this.ringDue.set(table, Math.min(this.ringDue.get(table), performance.now() + 1000));
    return answer;
  }

  /** Sends an update or a conditional write. */
  async #agreed(table, key, request, ownKey) {
    const headers = { ...request.headers, ...idempotencyOf(this.idempotencyKeys, ownKey, [request.json ?? {}]) };
    return this.#ofKey(table, key, { ...request, isAgreed: true, headers });
  }

  /** `limits` may have a `signal`, a `timeout` for each try, and `skipsQueue`. */
  async #write(method, table, key, members, condition, ownKey, limits) {
    const headers = condition ?? idempotencyOf(this.idempotencyKeys, ownKey, [members]);
    const request = { operation: method === "POST" ? "put" : "delete", method, path: "/api/v1/item", json: { ...keyOf(key), ...members, table }, headers, ...limits };
    if (condition) return this.#checked(this.#agreed(table, key, request, ownKey));
    const answer = await this.#ofKey(table, key, { ...request, mayStamp: !isGiven(ownKey) });
    return this.#checked(mayFallBack(answer.body, answer.inDoubt) ? this.#ofKey(table, key, request) : answer);
  }

  async #get(table, key, consistency, limits) {
    const params = { ...keyOf(key), table, consistency };
    const answer = await this.#ofKey(table, key, { operation: "get", method: "GET", path: "/api/v1/item", params, ...limits });
    return answer.body.code === "RF-ITEM-NOT-FOUND" ? null : itemOf(await this.#checked(answer), key);
  }

  async #patch(table, key, params, more, ownKey) {
    const request = { operation: "patch", method: "PATCH", path: "/api/v1/item", params: { ...keyOf(key), table, ...params }, ...more };
    const answer = await this.#agreed(table, key, request, ownKey);
    await this.#checked(answer);
    return answer.status === 204 ? null : answer.content;
  }

  /** Sends the document of `patch` or `mergePatch`, with their options. */
  #patchWith(method, key, bytes, type, options) {
    const { table, ttl, newTtl, ifVersion, ifExists, returns, idempotencyKey, signal, ...others } = optionsOf(method, options);
    warnOfOthers(method, others);
    if (bytes.length === 0) throw new TypeError("the patch is empty; touch() changes only the expiry");
    const params = { ttl: ttlOf(ttl), new_ttl: ttlOf(newTtl), return: returns }, headers = { ...conditionOf(ifVersion, ifExists), "Content-Type": type };
    return this.#patch(table ?? this.table, key, params, { bytes, headers, signal }, idempotencyKey);
  }

  /** `keys` are those of `list`, as the caller gave them. */
  async #batch(table, list, keys, consistency, ownKey, signal) {
    const tables = list.map((one) => one.table ?? table);
    // A batch has one stamp, which cannot order two operations on one item.
    const mayStamp = !isGiven(ownKey) && new Set(keys.map((key, i) => `${toBase64(key)} ${tables[i]}`)).size === list.length;
    const headers = idempotencyOf(this.idempotencyKeys, ownKey, list);
    const request = { operation: "batch", batchSize: list.length, method: "POST", path: "/api/v1/batch", json: { operations: list, table, consistency }, headers,
      tables: [...new Set(tables)], isAboutItems: true, mayStamp, signal };
    for (const one of request.tables) await this.#meetTable(one, request);
    const answer = await this.#sender.send(request);
    const { results } = await this.#checked(answer);
    const isPassed = (_, i) => mayStamp && mayFallBack(results[i].body, answer.inDoubt);
    // These operations change their positions, and so their idempotency keys. That is safe only because none of them has taken effect.
    const passed = list.filter(isPassed);
    const again = passed.length === 0 ? [] : await this.#batch(table, passed, keys.filter(isPassed), undefined, headers["Idempotency-Key"], signal)
      .catch((error) => passed.map(() => error)); // the other operations have their results
    return results.map(({ status, body }, i) =>
      (status < 400 ? itemOf({ ...list[i], ...body }, keys[i]) : isPassed(body, i) ? again.shift() : errorOf(status, body, answer.inDoubt)));
  }

  async #list(table, params, signal, waitMs) {
    const path = `/api/v1/tables/${encodeURIComponent(table)}/items`, isWatch = "wait" in params;
    const request = { operation: isWatch ? "watch" : "list", method: "GET", path, params, signal, waitMs, skipsQueue: isWatch };
    const lowest = [params.prefix, params.start].filter(isGiven).sort(Buffer.compare).pop(); // lies in the group, if the listing has one
    return lowest?.length ? this.#ofKey(table, lowest, request) : this.#ofTable(table, request);
  }

  async #listPage({ table, params, signal, needsOrder }, limit, cursor) {
    const page = await this.#checked(this.#list(table ?? this.table, { ...params, limit, cursor }, signal));
    return { items: itemsOf(page, needsOrder), cursor: page.cursor };
  }

  async #queryPage({ table: given, index, group, members, signal }, limit, cursor) {
    const table = given ?? this.table, path = `/api/v1/tables/${encodeURIComponent(table)}/indexes/${encodeURIComponent(index)}/query`;
    const request = { operation: "query", method: "POST", path, bytes: Buffer.from(toJson({ ...members, limit, cursor })), isReadOnly: true, signal };
    const page = await this.#checked(isGiven(group) ? this.#ofKey(table, group, request) : this.#ofTable(table, request));
    return { items: itemsOf(page, false), cursor: page.cursor };
  }

  /** Waits for another version than `after`; without that, it is a plain read. The status is 304 when nothing has changed. */
  #next(table, key, after, signal) {
    const params = { ...keyOf(key), table, consistency: "strong", wait: `${WAIT_S}s`, after };
    return this.#ofKey(table, key, { operation: "watch", method: "GET", path: "/api/v1/item", params, waitMs: after ? WAIT_S * 1000 : 0, skipsQueue: true, signal });
  }

  /** What a batch has failed to delete gets a request of its own, with all its tries. */
  async #deleteKeys(table, keys, signal) {
    const results = await this.batch(keys.map((key) => ({ op: "delete", key })), { table, signal }).catch((error) => {
      if (error?.status !== 413) throw error;
      return keys.map(() => error);
    });
    for (const key of keys.filter((_, i) => results[i] instanceof Error)) await this.delete(key, { table, signal });
  }

  /** false: the error has the code `otherwise`, and no try of this call has caused that. */
  async #changeTable(name, request, otherwise) {
    await this.#meetMembers(request);
    const answer = await this.#sender.send({ ...request, path: `/admin/v1/tables/${encodeURIComponent(name)}`, changedTable: name, isRepeatable: true });
    return answer.body.code === otherwise ? answer.inDoubt : Boolean(await this.#checked(answer));
  }

  // ---- Methods

  async put(key, value, options) {
    const { table, ttl, context, ifVersion, ifExists, w, idempotencyKey, signal, ...others } = optionsOf("put", options);
    warnOfOthers("put", others);
    const members = { value: toBase64(value), ttl: ttlOf(ttl), context, w: numberOf("w", w) };
    const written = await this.#write("POST", table ?? this.table, key, members, conditionOf(ifVersion, ifExists), idempotencyKey, { signal });
    return { ...itemOf(written, key), value: toBytes(written.merged ? "" : value) };
  }

  async get(key, options) {
    const { table, consistency, signal, ...others } = optionsOf("get", options);
    warnOfOthers("get", others);
    return this.#get(table ?? this.table, key, consistency, { signal });
  }

  async putJson(key, value, options) {
    return this.put(key, toJson(value), optionsOf("putJson", options));
  }

  async getJson(key, options) {
    const { bigint, ...others } = optionsOf("getJson", options);
    const item = await this.get(key, others);
    return item && parseJson(new TextDecoder("utf-8", { fatal: true }).decode(item.value), flagOf(bigint) ? BigInt : refuseInexact);
  }

  async delete(key, options) {
    const { table, context, ifVersion, ifExists, w, idempotencyKey, signal, ...others } = optionsOf("delete", options);
    warnOfOthers("delete", others);
    await this.#write("DELETE", table ?? this.table, key, { context, w: numberOf("w", w) }, conditionOf(ifVersion, ifExists), idempotencyKey, { signal });
  }

  async update(key, change, options) {
    const { table, ttl, tries = 100, signal, ...others } = optionsOf("update", options);
    warnOfOthers("update", others);
    if (!(tries >= 1)) throw new TypeError("tries is a whole number from 1 on");
    for (let attempt = 1; ; attempt++) {
      const old = await this.get(key, { table, consistency: "strong", signal });
      const value = await change(old && old.value);
      try {
        return await this.put(key, value, { table, ttl, ifVersion: old ? old.version : "", signal });
      } catch (error) {
        if (!(error instanceof Conflict) || attempt >= tries) throw error;
      }
      await pause(Math.random() * Math.min(UPDATE_PAUSE_MS[0] * 2 ** (attempt - 1), UPDATE_PAUSE_MS[1]), signal);
    }
  }

  async patch(key, patch, options) {
    return this.#patchWith("patch", key, toBytes(Array.isArray(patch) || patch?.constructor === Object ? toJson(patch) : patch), "application/json", options);
  }

  async mergePatch(key, document, options) {
    const isText = typeof document === "string" || document instanceof ArrayBuffer || ArrayBuffer.isView(document);
    return this.#patchWith("mergePatch", key, toBytes(isText ? document : toJson(document)), "application/merge-patch+json", options);
  }

  async incr(key, by = 1, options = undefined) {
    const { table, path = "", min, max, bigint, ttl, newTtl, idempotencyKey, signal, ...others } = optionsOf("incr", options);
    // A mistyped bound would oversell.
    if (Object.keys(others).length !== 0) throw new TypeError(printable(`incr has no option "${Object.keys(others)[0]}"`));
    const numbers = Object.entries({ by, min, max }).filter(([, given]) => given !== undefined).map(([name, given]) => integerOf(name, given));
    const value = await this.patch(key, `[{"op":"incr","path":${JSON.stringify(path)},${numbers.join()}}]`, { table, ttl, newTtl, returns: "number", idempotencyKey, signal });
    const number = parseJson(String(value), BigInt);
    return flagOf(bigint) ? BigInt(number) : typeof number === "bigint" ? refuseInexact(number, "applied") : number;
  }

  async touch(key, ttl, options) {
    const { table, signal, ...others } = optionsOf("touch", options);
    warnOfOthers("touch", others);
    if (ttl?.constructor === Object) throw new TypeError("touch takes the ttl as its second argument, in seconds");
    try {
      await this.#patch(table ?? this.table, key, { ttl: ttlOf(ttl) }, { bytes: Buffer.alloc(0), isRepeatable: true, signal });
      return true;
    } catch (error) {
      if (error.code === "RF-ITEM-NOT-FOUND") return false;
      throw error;
    }
  }

  async *watch(key, options) {
    const { table, signal, ...others } = optionsOf("watch", options);
    warnOfOthers("watch", others);
    for (let after; ; ) {
      const answer = await this.#next(table ?? this.table, key, after, signal);
      if (answer.status === 304 && !answer.failed) continue;
      const gone = answer.body.code === "RF-ITEM-NOT-FOUND";
      const item = gone ? null : itemOf(await this.#checked(answer), key);
      after = gone ? "none" : answer.headers.etag;
      yield item;
    }
  }

  async batch(operations, options) {
    const { table, consistency, idempotencyKey, signal, ...others } = optionsOf("batch", options);
    warnOfOthers("batch", others);
    if (operations.length === 0) return [];
    return this.#batch(table ?? this.table, operations.map(operationOf), operations.map(({ key }) => key), consistency, idempotencyKey, signal);
  }

  async *items(options) {
    const listing = listingOf("items", options);
    yield* walkPages((size, cursor) => this.#listPage(listing, size, cursor), listing.limit);
  }

  async *watchItems(options) {
    const { table, limit, params, signal, needsOrder } = listingOf("watchItems", options);
    const first = limit === Infinity ? undefined : limit;
    for (let after; ; ) {
      const answer = await this.#list(table ?? this.table, { ...params, limit: first, wait: `${WAIT_S}s`, after }, signal, after ? WAIT_S * 1000 : 0);
      if (answer.status === 304 && !answer.failed) continue;
      const page = await this.#checked(answer);
      after = page.version;
      yield itemsOf(page, needsOrder || isGiven(first));
    }
  }

  async page(options) {
    const { cursor, ...others } = optionsOf("page", options), listing = listingOf("page", others);
    return this.#listPage(listing, pageSizeOf(listing.limit), cursor || undefined);
  }

  async *query(index, where, options) {
    const query = queryOf("query", index, where, options);
    yield* walkPages((size, cursor) => this.#queryPage(query, size, cursor), query.limit);
  }

  async queryPage(index, where, options) {
    const { cursor, ...others } = optionsOf("queryPage", options), query = queryOf("queryPage", index, where, others);
    return this.#queryPage(query, pageSizeOf(query.limit), cursor || undefined);
  }

  async deletePrefix(prefix, options) {
    const { table, signal, ...others } = optionsOf("deletePrefix", options);
    warnOfOthers("deletePrefix", others);
    if (toBytes(prefix).length === 0) throw new TypeError("the prefix is empty, which would delete all items; dropTable() does that");
    let count = 0, cursor;
    do {
      const page = await this.page({ table, prefix, limit: PAGE_MAX, cursor, signal });
      const keys = page.items.map(({ key }) => key);
      for (let at = 0; at < keys.length; at += DELETES_MAX) await this.#deleteKeys(table, keys.slice(at, at + DELETES_MAX), signal);
      count += keys.length;
      cursor = page.cursor;
    } while (cursor);
    return count;
  }

  async *changes(options) {
    const { table, prefix, cursor, follow = true, signal, ...others } = optionsOf("changes", options);
    warnOfOthers("changes", others);
    const cluster = {
      send: (request, first) => this.#ofTable(table ?? this.table, request, first),
      isClosed: () => this.closed,
      warn: (text) => process.emitWarning(printable(text), "RingfortWarning"),
      itemOf,
    };
    yield* readFeed(cluster, { table: table ?? this.table, prefix: toBytes(wellFormed(prefix ?? "")), cursor, follow: flagOf(follow), signal });
  }

  async lock(key, work, options) {
    const { table, ttl = 30, wait = Infinity, signal, ...others } = optionsOf("lock", options);
    warnOfOthers("lock", others);
    if (typeof work !== "function") throw new TypeError("lock takes the function that needs it as its second argument");
    if (!(ttlOf(ttl) >= 2)) throw new TypeError("the ttl of a lock is at least 2 seconds");
    if (!(wait >= 0)) throw new TypeError("wait is a number of milliseconds");
    const item = {
      get: (limits) => this.#get(table ?? this.table, key, "strong", limits),
      put: (value, ifVersion, limits) =>
        this.#write("POST", table ?? this.table, key, { value: toBase64(value), ttl: ttlOf(ttl) }, conditionOf(ifVersion), undefined, limits),
      delete: (ifVersion, limits) => this.#write("DELETE", table ?? this.table, key, {}, conditionOf(ifVersion), undefined, limits),
      wait: (version, enough) => this.#next(table ?? this.table, key, version, enough),
    };
    return holdLock(item, { name: String(key), token: randomUUID().replaceAll("-", ""), ttlMs: ttlOf(ttl) * 1000, waitMs: Number(wait), signal }, work);
  }

  async createTable(name, settings, options) {
    const { signal, ...others } = optionsOf("createTable", options);
    warnOfOthers("createTable", others);
    const json = { version: 1, table: name, ...optionsOf("createTable", settings) }; // JSON is YAML
    return this.#changeTable(name, { operation: "create_table", method: "PUT", json, headers: { "If-None-Match": "*" }, signal }, "RF-PRECONDITION-FAILED");
  }

  async dropTable(name, options) {
    const { signal, ...others } = optionsOf("dropTable", options);
    warnOfOthers("dropTable", others);
    return this.#changeTable(name, { operation: "drop_table", method: "DELETE", signal }, "RF-TABLE-NOT-FOUND");
  }
}
