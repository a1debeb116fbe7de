// Client for the Ringfort key-value store. ringfort.d.ts has the types and says what each method does.
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import https from "node:https";
import { setImmediate as nextPass } from "node:timers/promises";
import { answerOf, rankOf } from "./answers.js";
import { Call } from "./call.js";
import { Moment } from "./clock.js";
import { Conflict, RingfortError, SiblingsError, errorOf, printable } from "./errors.js";
import { readFeed } from "./feed.js";
import { parseJson, refuseInexact, toJson } from "./json.js";
import { holdLock } from "./lock.js";
import { Nodes } from "./nodes.js";
import { pause } from "./pause.js";
import { Regions } from "./regions.js";
import { Ring } from "./ring.js";
import { Stamps, mayFallBack } from "./stamps.js";

export { Conflict, LockLost, Locked, Refused, RingfortError, SiblingsError } from "./errors.js";

const PAGE_MAX = 1000; // items
const WAIT_S = 30; // for one request of `watch`
const PROBE_TIMEOUT_MS = 1000;
const PROBE_PREFIX_BYTES = 500;
const RING_MS = 60000; // after which the ring is read again: it says which nodes are alive
const ONE_REGION_MS = 600000; // the same for a client that does not route, in a cluster of one region
const CONNECT_MS = 3000; // without any new connection to a node, after which those that are being opened are given up
const CONNECT_CHECKS = 6; // in that time
const IDLE_MS = 5000; // Nodes and proxies close idle connections later. A write that crossed their close would have an unknown outcome.
const TIMEOUT_MAX_MS = 2e9; // a timer for more fires at once
const UPDATE_PAUSE_MS = [4, 250]; // the first and the last bound of the pause between the tries of `update`
const DELETES_MAX = 250; // in one batch of `deletePrefix`

const variable = (name) => process.env[`RINGFORT_${name}`] || undefined;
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
    const example = { put: "ttl", putJson: "ttl", update: "ttl", patch: "ttl", incr: "min", items: "prefix", watchItems: "prefix", page: "prefix", changes: "cursor", lock: "ttl" }[method] ?? "table";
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
  return found.map((url) => ({ url, order: Math.random() })).sort((a, b) => a.order - b.order).map(({ url }) => url.replace(/\/+$/, ""));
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

/** A certificate or key is given as its content, or as the path or URL of its file. */
function pemOf(given) {
  return given instanceof URL || (typeof given === "string" && given !== "" && !given.includes("-----BEGIN")) ? readFileSync(given) : given;
}

/** A token from a file may have white space or a byte order mark around it. */
function authorizationOf(given) {
  const token = String(given ?? "").trim();
  if (/[^ -~]/.test(token)) throw new TypeError("the token has a line break or another character that no token has");
  return token ? { Authorization: `Bearer ${token}` } : {};
}

/** A key makes repeated requests one write. It needs a majority of the replicas, so writes with a `w` of their own get none. */
function idempotencyOf(wanted, own, writes) {
  if (isGiven(own)) return { "Idempotency-Key": String(own) };
  return !wanted || writes.some(({ w }) => w !== undefined && w !== null) ? {} : { "Idempotency-Key": randomUUID() };
}

/** Between two passes the event loop reads its sockets. */
const readSockets = () => nextPass().then(() => nextPass());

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

/** URLSearchParams would replace the bytes of a key that are not UTF-8. */
function queryOf(params) {
  const escape = (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const encode = (value) => (Buffer.isBuffer(value) ? value : Buffer.from(String(value))).toString("latin1").replace(/[^\w.~-]/g, escape);
  return Object.entries(params).filter(([, value]) => isGiven(value)).map(([name, value]) => `${name}=${encode(value)}`).join("&");
}

function listingOf(method, options) {
  const { table, prefix, start, end, reverse, limit, values = false, consistency, signal, ...others } = optionsOf(method, options);
  warnOfOthers(method, others);
  const most = limit ?? Infinity;
  if (most !== Infinity && !(Number.isInteger(most) && most >= 0)) throw new TypeError("limit is a whole number of items");
  const bytes = (key) => (isGiven(key) ? toBytes(typeof key === "number" ? String(key) : wellFormed(key)) : undefined);
  const params = { prefix: bytes(prefix), start: bytes(start), end: bytes(end), reverse: flagOf(reverse) || undefined, values, consistency };
  return { table, limit: most, params, signal, needsOrder: [start, end, params.reverse].some(isGiven) };
}

function itemsOf(page, needsOrder) {
  if (needsOrder && !page.ordered) {
    const detail = "the listing is not in order: that needs a table with key_groups, and keys of one group";
    throw new RingfortError(400, { code: "RF-BAD-QUERY", detail });
  }
  return page.items.map((item) => itemOf(item));
}

/** Node's own agent reuses a connection of any age, and one whose end it has not dealt with yet. */
class Agent extends https.Agent {
  #idleSince = new WeakMap();

  keepSocketAlive(socket) {
    this.#idleSince.set(socket, new Moment());
    return super.keepSocketAlive(socket);
  }

  /** The next request to a node takes the last connection of its list. */
  dropStale() {
    const isStale = (socket) => !socket.readable || !socket.writable || this.#idleSince.get(socket)?.age > IDLE_MS;
    for (const idle of Object.values(this.freeSockets)) {
      for (let i = idle.length - 1; i >= 0 && isStale(idle[i]); i--) idle[i].destroy();
    }
  }
}

export class Client {
  // Both hold the token. They are private, so that a printed client does not show it.
  #headers;
  #agent;
  #times = new Stamps();
  #opened = new Map(); // URL -> number of connections so far
  #members = []; // URLs, from the last ring
  #membersDue = 0;
  #firstRings = new Map(); // table -> the read of its ring, until one has been answered
  #nodes = new Nodes();
  #regions = new Regions(async (url) => (await this.#inBackground(url, "/api/v1/ring"))?.body.region);
  #traceparent;

  constructor(urls, options) {
    if (urls?.constructor === Object) [urls, options] = [undefined, urls];
    const { token, tokenFile, clientCert, clientKey, ca = variable("CA"), table = "default", tries = 5, timeout = 10000, route = false,
      idempotencyKeys = true, stamps = true, hedging = true, traceparent, ...others } =
      optionsOf("Client", options);
    warnOfOthers("Client", others);
    if (token !== undefined && tokenFile !== undefined) throw new TypeError("give a token or a tokenFile, not both");
    if (!(tries >= 1) || Math.floor(tries) !== Number(tries)) throw new TypeError("tries is a whole number from 1 on");
    if (!(timeout > 0)) throw new TypeError("timeout is a number of milliseconds above 0");
    const given = token !== undefined || tokenFile !== undefined || clientCert !== undefined;
    const cert = pemOf(given ? clientCert : variable("CLIENT_CERT"));
    const key = pemOf(clientKey ?? (given ? undefined : variable("CLIENT_KEY"))) ?? cert;
    this.urls = urlList(urls);
    this.#headers = authorizationOf(tokenFile !== undefined ? readFileSync(tokenFile) : given ? token : variable("TOKEN"));
    this.#traceparent = typeof traceparent === "function" ? traceparent : () => traceparent;
    // By default, Node may give up an address of a name too soon for a far region.
    this.#agent = new Agent({ autoSelectFamilyAttemptTimeout: 500, keepAlive: true, scheduling: "lifo", maxFreeSockets: Infinity, ca: pemOf(ca), cert, key });
    Object.assign(this, { table, tries: Number(tries), timeout: Math.min(timeout, TIMEOUT_MAX_MS), route: flagOf(route),
      idempotencyKeys: flagOf(idempotencyKeys), stamps: flagOf(stamps), hedging: flagOf(hedging), closed: false, rings: new Map(), ringDue: new Map() });
  }

  close() {
    this.closed = true;
    this.#agent.destroy();
  }

  // ---- Requests

  /** Calls `stop` when no connection to the node has come about for a while, and returns the timer. The handshakes of a burst wait for
   * each other, and giving up the late ones would only add more. Counting checks, not time, leaves out a stall of this process. */
  #whenSilent(url, stop) {
    let opened = this.#opened.get(url), silent = 0;
    return setInterval(() => {
      silent = opened === this.#opened.get(url) ? silent + 1 : 0;
      opened = this.#opened.get(url);
      if (silent === CONNECT_CHECKS) stop();
    }, Math.min(this.timeout, CONNECT_MS) / CONNECT_CHECKS);
  }

  /** Begins one try. call.js describes the result. */
  #start(url, asked, traceparent) {
    const { method, path, params = {}, bytes, headers = {}, waitMs = 0, timeout = Infinity, isBackground } = asked;
    const type = bytes && { "Content-Type": "application/json", "Content-Length": bytes.length };
    let request, connecting, tell, hasEnded = false;
    const end = (result) => {
      if (hasEnded) return;
      hasEnded = true;
      clearTimeout(limit);
      clearInterval(connecting);
      if (result.error) request?.destroy();
      Object.assign(one, result);
      tell();
    };
    const fail = (error) => end({ error: error.message || error.code || error.name }), stop = () => end({ error: "timeout" });
    const one = { url, began: performance.now(), isSent: false, isAnswering: false, stop, ended: new Promise((resolve) => (tell = resolve)) };
    const limit = setTimeout(stop, Math.min(this.timeout, timeout) + waitMs).unref(); // the socket keeps the process alive
    this.#agent.dropStale();
    try {
      request = https.request(`${url}${path}?${queryOf(params)}`,
        { method, agent: this.#agent, headers: { ...this.#headers, ...(traceparent && { traceparent }), ...headers, ...type } });
    } catch (error) {
      fail(error);
      return one;
    }
    // Nothing is written before the handshake is over, so a try that is stopped until then has certainly sent nothing.
    const send = () => {
      one.isSent = !hasEnded;
      if (one.isSent) request.end(bytes);
    };
    request.on("socket", (socket) => {
      if (isBackground) socket.unref();
      if (!socket.connecting || hasEnded) return send();
      if (!isBackground) connecting = this.#whenSilent(url, stop);
      socket.once("secureConnect", () => {
        clearInterval(connecting);
        this.#opened.set(url, (this.#opened.get(url) ?? 0) + 1);
        send();
      });
    });
    request.on("error", fail);
    request.on("response", (response) => {
      const parts = [];
      one.isAnswering = true;
      response.on("data", (part) => parts.push(part));
      response.on("error", fail);
      response.on("end", () => end({ answer: answerOf(asked, response.statusCode, response.headers, Buffer.concat(parts)) }));
    });
    return one;
  }

  /** A read that no call waits for, and that does not keep the process alive. undefined: there is no answer. */
  async #inBackground(url, path, params) {
    if (this.closed) return undefined;
    const one = this.#start(url, { method: "GET", path, params, timeout: PROBE_TIMEOUT_MS, isBackground: true });
    await one.ended;
    return one.answer;
  }

  /** A strong read fails as soon as a node is cut off from its peers, long before its health routes say so. Its key begins like that of the
   * request, since a role may be limited to prefixes. */
  async #probe(url, { tables: [table = this.table] = [], key: like = "" }) {
    const key = `${toBytes(like).subarray(0, PROBE_PREFIX_BYTES)}ringfort-probe`;
    const answer = await this.#inBackground(url, "/api/v1/item", { key, consistency: "strong", table });
    return Boolean(answer) && rankOf(answer) !== 0 && (!answer.body.retryable || answer.status === 429);
  }

  /** `first` are URLs that are preferred. */
  #send(given, first = []) {
    const request = given.json ? { ...given, bytes: Buffer.from(JSON.stringify(given.json)) } : given, traceparent = this.#traceparent();
    return new Call(request, {
      nodes: this.#nodes,
      urls: () => this.#regions.near([...first, ...this.urls, ...this.#members], request.tables ?? []),
      start: (url) => this.#start(url, request, traceparent),
      probe: (url) => this.#probe(url, request),
      hedging: this.hedging,
      readSockets,
      isClosed: () => this.closed,
      tries: this.tries,
      timeout: this.timeout,
    }).run();
  }

  async #checked(answer) {
    const { status, body, failed } = await answer;
    if (failed) throw errorOf(status, body, false);
    return body;
  }

  /** The nodes that have the key. None: the client does not route. */
  #nodesOf(table, key, inOrder = false) {
    const nodes = this.rings.get(table)?.nodes(toBytes(key)) ?? [];
    const first = inOrder ? 0 : Math.floor(Math.random() * nodes.length);
    return [...nodes.slice(first), ...nodes.slice(0, first)];
  }

  #takeMembers({ nodes, region }) {
    const members = nodes.filter((node) => node.state !== "left" && node.region === region).map((node) => ({ node, order: Math.random() - node.alive }));
    this.#members = members.sort((a, b) => a.order - b.order).map(({ node }) => `https://${node.client}`);
    this.#membersDue = performance.now() + RING_MS;
  }

  /** Before a request that any node may get. A client that routes then outlives the nodes of `urls`. */
  async #meetMembers({ method, signal }) {
    if (!this.route || performance.now() < this.#membersDue) return;
    this.#membersDue = performance.now() + 1000;
    const answer = await this.#send({ method: "GET", path: "/api/v1/ring", preparesWrite: method !== "GET", signal });
    if (!answer.failed) this.#takeMembers(answer.body);
  }

  async #readRing(table, { method, isOfFeed, signal, timeout }) {
    const request = { method: "GET", path: "/api/v1/ring", params: { table }, tables: [table], preparesWrite: method !== "GET" && !isOfFeed, signal, timeout };
    const { failed, body, url } = await this.#send(request);
    this.#firstRings.delete(table);
    if (failed || !this.#regions.take(table, url, body)) return;
    this.ringDue.set(table, performance.now() + (this.route || body.nodes.some(({ region }) => region !== body.region) ? RING_MS : ONE_REGION_MS));
    if (!this.route) return;
    this.rings.set(table, new Ring(body));
    this.#takeMembers(body);
  }

  /** Before a request about a table. Its ring has the routes, and says whether the client must stay in a region, so all calls wait for the first one. */
  async #meetTable(table, next) {
    if (!this.route && this.urls.length === 1) return;
    if (this.#firstRings.has(table)) await pause(Infinity, next.signal, this.#firstRings.get(table));
    const isFirst = !this.ringDue.has(table) || this.#firstRings.has(table);
    if (!isFirst && performance.now() < this.ringDue.get(table)) return;
    this.ringDue.set(table, performance.now() + 1000);
    const read = this.#readRing(table, next);
    if (isFirst) this.#firstRings.set(table, read);
    await read;
  }

  /** To any node that may serve the table. */
  async #ofTable(table, request, first) {
    await this.#meetTable(table, request);
    return this.#send({ ...request, tables: [table] }, first);
  }

  /** Sends a request about items. All its tries have the same stamp, and its answer has the time for the next one. */
  async #stamped(tables, request, nodes) {
    const stamp = request.mayStamp && this.stamps && "Idempotency-Key" in request.headers && this.#times.next(tables);
    const began = new Moment();
    const answer = await this.#send({ ...request, tables, headers: stamp ? { ...request.headers, "Ringfort-Stamp": stamp } : request.headers }, nodes);
    const time = answer.headers["ringfort-time"];
    if (time || answer.status < 300 || /^RF-STAMP-/.test(answer.body.code)) this.#times.note(tables, time, began.age);
    return answer;
  }

  /** To a node that has the key, when the client routes. */
  async #ofKey(table, key, request) {
    const urlsOf = (nodes) => nodes.filter((node) => node.alive).map((node) => `https://${node.client}`);
    await this.#meetTable(table, request);
    const nodes = this.#nodesOf(table, key, request.method === "PATCH"); // updates at one node share their writes
    const answer = await this.#stamped([table], { ...request, key }, urlsOf(nodes));
    const names = answer.headers["ringfort-replicas"]?.split(",") ?? [];
    const moved = nodes.length !== 0 && !names.every((name) => nodes.some((node) => node.name === name)); // others have the key now
    if (moved) this.ringDue.set(table, Math.min(this.ringDue.get(table), performance.now() + 1000));
    return answer;
  }

  /** Sends an update or a conditional write. */
  async #agreed(table, key, request, ownKey) {
    const headers = { ...request.headers, ...idempotencyOf(this.idempotencyKeys, ownKey, [request.json ?? {}]) };
    return this.#ofKey(table, key, { ...request, isAgreed: true, headers });
  }

  /** `limits` may have a `signal`, and a `timeout` for each try. */
  async #write(method, table, key, members, condition, ownKey, limits) {
    const headers = condition ?? idempotencyOf(this.idempotencyKeys, ownKey, [members]);
    const request = { method, path: "/api/v1/item", json: { ...keyOf(key), ...members, table }, headers, ...limits };
    if (condition) return this.#checked(this.#agreed(table, key, request, ownKey));
    const answer = await this.#ofKey(table, key, { ...request, mayStamp: !isGiven(ownKey) });
    return this.#checked(mayFallBack(answer.body, answer.inDoubt) ? this.#ofKey(table, key, request) : answer);
  }

  async #get(table, key, consistency, limits) {
    const answer = await this.#ofKey(table, key, { method: "GET", path: "/api/v1/item", params: { ...keyOf(key), table, consistency }, ...limits });
    return answer.body.code === "RF-ITEM-NOT-FOUND" ? null : itemOf(await this.#checked(answer), key);
  }

  async #patch(table, key, params, more, ownKey) {
    const answer = await this.#agreed(table, key, { method: "PATCH", path: "/api/v1/item", params: { ...keyOf(key), table, ...params }, ...more }, ownKey);
    await this.#checked(answer);
    return answer.status === 204 ? null : answer.content;
  }

  /** `keys` are those of `list`, as the caller gave them. */
  async #batch(table, list, keys, consistency, ownKey, signal) {
    const tables = list.map((one) => one.table ?? table);
    // A batch has one stamp, which cannot order two operations on one item.
    const mayStamp = !isGiven(ownKey) && new Set(keys.map((key, i) => `${toBase64(key)} ${tables[i]}`)).size === list.length;
    const headers = idempotencyOf(this.idempotencyKeys, ownKey, list);
    const request = { method: "POST", path: "/api/v1/batch", json: { operations: list, table, consistency }, headers, mayStamp, signal, key: keys[0] };
    for (const one of new Set(tables)) await this.#meetTable(one, request);
    const answer = await this.#stamped([...new Set(tables)], request);
    const { results } = await this.#checked(answer);
    const isPassed = (_, i) => mayStamp && mayFallBack(results[i].body, answer.inDoubt);
    const passed = list.filter(isPassed);
    const again = passed.length === 0 ? [] : await this.#batch(table, passed, keys.filter(isPassed), undefined, headers["Idempotency-Key"], signal)
      .catch((error) => passed.map(() => error)); // the other operations have their results
    return results.map(({ status, body }, i) =>
      (status < 400 ? itemOf({ ...list[i], ...body }, keys[i]) : isPassed(body, i) ? again.shift() : errorOf(status, body, answer.inDoubt)));
  }

  async #list(table, params, signal, waitMs) {
    const request = { method: "GET", path: `/api/v1/tables/${encodeURIComponent(table)}/items`, params, signal, waitMs };
    const lowest = [params.prefix, params.start].filter(isGiven).sort(Buffer.compare).pop(); // lies in the group, if the listing has one
    return lowest?.length ? this.#ofKey(table, lowest, request) : this.#ofTable(table, request);
  }

  /** Waits for another version than `after`; without that, it is a plain read. The status is 304 when nothing has changed. */
  #next(table, key, after, signal) {
    const params = { ...keyOf(key), table, consistency: "strong", wait: `${WAIT_S}s`, after };
    return this.#ofKey(table, key, { method: "GET", path: "/api/v1/item", params, waitMs: after ? WAIT_S * 1000 : 0, signal });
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
    const answer = await this.#send({ ...request, path: `/admin/v1/tables/${encodeURIComponent(name)}`, isRepeatable: true });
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
    const { table, ttl, newTtl, ifVersion, ifExists, returns, idempotencyKey, signal, ...others } = optionsOf("patch", options);
    warnOfOthers("patch", others);
    const bytes = toBytes(Array.isArray(patch) || patch?.constructor === Object ? toJson(patch) : patch);
    if (bytes.length === 0) throw new TypeError("the patch is empty; touch() changes only the expiry");
    const params = { ttl: ttlOf(ttl), new_ttl: ttlOf(newTtl), return: returns };
    return this.#patch(table ?? this.table, key, params, { bytes, headers: conditionOf(ifVersion, ifExists), signal }, idempotencyKey);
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
    return this.#batch(table ?? this.table, operations.map(operationOf), operations.map(({ key }) => key), consistency, idempotencyKey, signal);
  }

  async *items(options) {
    const { table, limit, params, signal, needsOrder } = listingOf("items", options);
    for (let cursor, left = limit; left > 0; ) {
      const page = await this.#checked(this.#list(table ?? this.table, { ...params, limit: Math.min(left, PAGE_MAX), cursor }, signal));
      yield* itemsOf(page, needsOrder);
      left -= page.items.length;
      cursor = page.cursor;
      if (cursor === undefined) return;
    }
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
    const { cursor, ...listing } = optionsOf("page", options);
    const { table, limit, params, signal, needsOrder } = listingOf("page", listing);
    const most = limit === Infinity ? undefined : Math.min(limit, PAGE_MAX);
    const page = await this.#checked(this.#list(table ?? this.table, { ...params, limit: most, cursor: cursor || undefined }, signal));
    return { items: itemsOf(page, needsOrder), cursor: page.cursor };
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
    return holdLock(item, { name: String(key), token: randomUUID(), ttlMs: ttlOf(ttl) * 1000, waitMs: Number(wait), signal }, work);
  }

  async createTable(name, settings, options) {
    const { signal, ...others } = optionsOf("createTable", options);
    warnOfOthers("createTable", others);
    const json = { version: 1, table: name, ...optionsOf("createTable", settings) }; // JSON is YAML
    return this.#changeTable(name, { method: "PUT", json, headers: { "If-None-Match": "*" }, signal }, "RF-PRECONDITION-FAILED");
  }

  async dropTable(name, options) {
    const { signal, ...others } = optionsOf("dropTable", options);
    warnOfOthers("dropTable", others);
    return this.#changeTable(name, { method: "DELETE", signal }, "RF-TABLE-NOT-FOUND");
  }
}
