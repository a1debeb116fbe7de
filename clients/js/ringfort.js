// Client for the Ringfort key-value store. ringfort.d.ts has the types and says what each method does.
import { randomUUID } from "node:crypto";
import https from "node:https";
import { Ring } from "./ring.js";

const WAIT_S = 30; // for one request of `watch`
const AVOID_MS = 5000; // for which a node that did not answer is asked last
const RING_MS = 60000; // after which the ring is read again: it says which nodes are alive
const CONNECT_MS = 3000;

const pause = (ms) => new Promise((done) => setTimeout(done, ms));
const toBytes = (value) => (typeof value === "string" ? Buffer.from(value) : Buffer.from(value.buffer, value.byteOffset, value.byteLength));
const toBase64 = (value) => toBytes(value).toString("base64");
const keyOf = (key) => (typeof key === "string" ? { key } : { key_b64: toBase64(key) });

export class RingfortError extends Error {
  constructor(status, problem) {
    super(`${problem.detail ?? "no answer"} (${problem.code ?? status})`);
    this.name = this.constructor.name;
    this.status = status;
    this.problem = problem;
    this.code = problem.code ?? "";
    this.writeOutcome = problem.write_outcome;
  }
}

export class Conflict extends RingfortError {}

/** inDoubt: an earlier try of the request may have been applied. */
function errorOf(status, problem, inDoubt) {
  const outcome = inDoubt && problem.write_outcome ? { write_outcome: "unknown" } : {};
  return new (status === 412 ? Conflict : RingfortError)(status, { ...problem, ...outcome });
}

function noAnswer({ method }, why) {
  return new RingfortError(0, { detail: `no node answers: ${why}`, write_outcome: method === "GET" ? undefined : "unknown" });
}

function itemOf(body, key) {
  const siblings = Array.isArray(body.siblings) ? body.siblings.map((one) => Buffer.from(one.value, "base64")) : [];
  return {
    key: key ?? body.key ?? Buffer.from(body.key_b64 ?? "", "base64"),
    value: Buffer.from(body.value ?? "", "base64"),
    version: body.version ?? "",
    timestamp: body.timestamp ?? 0,
    expiresAt: body.expires_at,
    context: body.context,
    siblings,
  };
}

function conditionOf(version) {
  if (version === undefined) return undefined;
  return version === "" ? { "If-None-Match": "*" } : { "If-Match": `"${version}"` };
}

export class Client {
  constructor(urls, { token, ca, table = "default", tries = 5, timeout = 10000, route = false } = {}) {
    this.urls = [urls].flat().map((url) => ({ url, order: Math.random() })).sort((a, b) => a.order - b.order).map(({ url }) => url);
    this.headers = token ? { Authorization: `Bearer ${token}` } : {};
    this.agent = new https.Agent({ keepAlive: true, ca });
    Object.assign(this, { table, tries, timeout, route, closed: false, ring: undefined, ringDue: 0, avoid: new Map() });
  }

  close() {
    this.closed = true;
    this.agent.destroy();
  }

  // ---- Requests

  /** One try. Rejects when no whole answer comes; error.unsent: the node has not got the request. */
  #once(url, { method, path, params = {}, json, headers = {}, waitMs = 0 }) {
    const query = new URLSearchParams(Object.entries(params).filter(([, value]) => value !== undefined));
    const body = json && Buffer.from(JSON.stringify(json));
    const type = body && { "Content-Type": "application/json", "Content-Length": body.length };
    return new Promise((resolve, reject) => {
      let connected = false;
      const request = https.request(`${url}${path}?${query}`, { method, agent: this.agent, headers: { ...this.headers, ...headers, ...type } });
      const stop = () => request.destroy(new Error("timeout"));
      const limits = [setTimeout(stop, this.timeout + waitMs), setTimeout(() => connected || stop(), Math.min(this.timeout, CONNECT_MS))];
      const fail = (error) => {
        limits.forEach(clearTimeout);
        reject(Object.assign(error, { unsent: !connected }));
      };
      request.on("socket", (socket) => {
        connected = !socket.connecting;
        if (!connected) socket.once("secureConnect", () => (connected = true));
      });
      request.on("error", fail);
      request.on("response", (response) => {
        const parts = [];
        response.on("data", (part) => parts.push(part));
        response.on("error", fail);
        response.on("end", () => {
          limits.forEach(clearTimeout);
          const text = Buffer.concat(parts).toString();
          resolve({ status: response.statusCode, headers: response.headers, body: this.#parse(text, response.statusCode) });
        });
      });
      request.end(body);
    });
  }

  /** What is no JSON comes from a proxy, which may have passed the request on. */
  #parse(text, status) {
    if (status === 304) return {};
    try {
      const body = JSON.parse(text);
      if (body?.constructor === Object) return body;
    } catch {
      // as below
    }
    return { detail: text.slice(0, 200) || "an empty answer", retryable: [429, 502, 503, 504].includes(status), write_outcome: "unknown" };
  }

  /** The first URL that has not just failed; else the one whose failure is longest ago. */
  #target(nodes) {
    const now = Date.now();
    const until = (url) => Math.max(this.avoid.get(url) ?? 0, now);
    return [...nodes, ...this.urls].reduce((best, url) => (until(url) < until(best) ? url : best));
  }

  /** Tries until a node has answered. A write with a condition that may have succeeded is not repeated: it would find itself. */
  async #send(request, nodes = []) {
    for (let attempt = 1, inDoubt = false; ; attempt++) {
      if (this.closed) throw noAnswer(request, "the client is closed");
      const url = this.#target(nodes);
      const began = Date.now();
      let answer;
      try {
        answer = await this.#once(url, request);
        if (attempt === this.tries || this.#isFinal(request, answer, Date.now() - began)) return { ...answer, inDoubt };
        inDoubt ||= answer.body.write_outcome === "unknown";
      } catch (error) {
        if (attempt === this.tries || (request.conditional && !error.unsent)) throw noAnswer(request, error.message);
        inDoubt ||= !error.unsent;
      }
      await pause(this.#rest(url, attempt, answer));
    }
  }

  #isFinal({ conditional, waitMs = 0 }, { status, body }, tookMs) {
    if (status === 304) return tookMs >= waitMs / 2; // else the node stops, and so it does not wait
    return status < 400 || !body.retryable || (conditional && body.write_outcome === "unknown");
  }

  /** How long to wait before the next try. Another node gets it, unless this client has sent too many requests. */
  #rest(url, attempt, answer) {
    const rest = Math.random() * 100 * 2 ** (attempt - 1);
    if (answer?.status === 429) return rest + Math.min(1000 * (parseInt(answer.headers["retry-after"], 10) || 0), this.timeout);
    this.avoid.set(url, Date.now() + AVOID_MS);
    return rest;
  }

  async #checked(answer) {
    const { status, body, inDoubt } = await answer;
    if (status >= 400 || "retryable" in body) throw errorOf(status, body, inDoubt);
    return body;
  }

  /** The nodes that have the key, in any order. None: the client does not route. */
  #nodesOf(key) {
    const nodes = this.ring?.nodes(toBytes(key)) ?? [];
    const first = Math.floor(Math.random() * nodes.length);
    return [...nodes.slice(first), ...nodes.slice(0, first)];
  }

  /** To a node that has the key, when the client routes. */
  async #ofKey(key, request) {
    const urlsOf = (nodes) => nodes.filter((node) => node.alive).map((node) => `https://${node.client}`);
    if (this.route && Date.now() >= this.ringDue) {
      this.ringDue = Date.now() + 1000;
      const ring = { method: "GET", path: "/api/v1/ring", params: { table: this.table } };
      const answer = await this.#send(ring, urlsOf(this.#nodesOf(key))); // the nodes of `urls` may be gone
      if (answer.status === 200) {
        this.ring = new Ring(await this.#checked(answer));
        this.ringDue = Date.now() + RING_MS;
      }
    }
    const nodes = this.#nodesOf(key);
    const answer = await this.#send(request, urlsOf(nodes));
    const names = answer.headers["ringfort-replicas"]?.split(",") ?? [];
    const moved = nodes.length !== 0 && !names.every((name) => nodes.some((node) => node.name === name)); // others have the key now
    if (moved) this.ringDue = Math.min(this.ringDue, Date.now() + 1000);
    return answer;
  }

  /** Without a condition, an idempotency key makes repeated requests one write. */
  #write(method, key, members, condition) {
    const json = { ...keyOf(key), ...members, table: this.table };
    const headers = condition ?? { "Idempotency-Key": randomUUID() };
    return this.#checked(this.#ofKey(key, { method, path: "/api/v1/item", json, headers, conditional: condition !== undefined }));
  }

  // ---- Methods

  async put(key, value, { ttl, context, ifVersion } = {}) {
    const written = await this.#write("POST", key, { value: toBase64(value), ttl, context }, conditionOf(ifVersion));
    return { ...itemOf(written, key), value: toBytes(value) };
  }

  async get(key, { consistency } = {}) {
    const params = { ...keyOf(key), table: this.table, consistency };
    const answer = await this.#ofKey(key, { method: "GET", path: "/api/v1/item", params });
    return answer.body.code === "RF-ITEM-NOT-FOUND" ? null : itemOf(await this.#checked(answer), key);
  }

  async delete(key, { context, ifVersion } = {}) {
    await this.#write("DELETE", key, { context }, conditionOf(ifVersion));
  }

  async update(key, change, { ttl } = {}) {
    for (;;) {
      const old = await this.get(key, { consistency: "strong" });
      const value = await change(old && old.value);
      try {
        return await this.put(key, value, { ttl, ifVersion: old ? old.version : "" });
      } catch (error) {
        if (!(error instanceof Conflict)) throw error;
      }
    }
  }

  async *watch(key) {
    for (let after; ; ) {
      const params = { ...keyOf(key), table: this.table, wait: `${WAIT_S}s`, after };
      const answer = await this.#ofKey(key, { method: "GET", path: "/api/v1/item", params, waitMs: WAIT_S * 1000 });
      if (answer.status === 304) continue;
      const gone = answer.body.code === "RF-ITEM-NOT-FOUND";
      const item = gone ? null : itemOf(await this.#checked(answer), key);
      after = gone ? "none" : answer.headers.etag.replaceAll('"', "");
      yield item;
    }
  }

  async batch(operations, { consistency } = {}) {
    const list = operations.map(({ op, key, value, ttl, context }) => ({ op, ...keyOf(key), value: value === undefined ? value : toBase64(value), ttl, context }));
    const json = { operations: list, table: this.table, consistency };
    const answer = await this.#send({ method: "POST", path: "/api/v1/batch", json, headers: { "Idempotency-Key": randomUUID() } });
    const { results } = await this.#checked(answer);
    return results.map(({ status, body }, i) => (status < 400 ? itemOf({ ...list[i], ...body }, operations[i].key) : errorOf(status, body, answer.inDoubt)));
  }

  async *items({ prefix, values = false } = {}) {
    const path = `/api/v1/tables/${this.table}/items`;
    for (let cursor; ; ) {
      const page = await this.#checked(this.#send({ method: "GET", path, params: { limit: 1000, prefix, values, cursor } }));
      for (const item of page.items) yield itemOf(item);
      cursor = page.cursor;
      if (cursor === undefined) return;
    }
  }
}
