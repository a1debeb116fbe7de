// Sends the requests of one client: each waits for its turn, gets a credential and a client timestamp, and then becomes a Call.
import { rankOf } from "./answers.js";
import { Attempt } from "./attempt.js";
import { Breaker } from "./breaker.js";
import { Call, abortedError, failure } from "./call.js";
import { Moment } from "./clock.js";
import { Credentials } from "./credentials.js";
import { Names } from "./names.js";
import { pause } from "./pause.js";
import { Pool } from "./pool.js";
import { Queue } from "./queue.js";
import { Regions } from "./regions.js";
import { Stamps } from "./stamps.js";
import { traced } from "./trace.js";

const PROBE_TIMEOUT_MS = 1000;

/** @typedef {import("./call.js").Request} Request */
/** @typedef {import("./credentials.js").Credential} Credential */
/** @typedef {import("./names.js").Node} Node */
/** @typedef {{ urls: string[], table: string, tries: number, timeout: number, hedging: boolean, stamps: boolean, closed: boolean }} Settings */
/** @typedef {object} Options
 * @property {number} maxConnections
 * @property {import("./trace.js").Tracer} [tracer]
 * @property {string | (() => string | undefined)} [traceparent] */

export class Sender {
  names = new Names();
  regions = new Regions();
  breaker = new Breaker();
  /** The URLs of the cluster's members, if the client uses advertised addresses.
   * @type {string[]} */
  members = [];
  #credentials;
  #queue;
  #times = new Stamps();
  #tracer;
  #traceparent;

  /** @param {Settings} settings
   * @param {Options & import("./credentials.js").Options} options */
  constructor(settings, { maxConnections, tracer, traceparent, ...credentials }) {
    const pool = new Pool(maxConnections);
    this.settings = settings;
    this.pool = pool;
    this.#credentials = new Credentials(credentials, (tls) => pool.retire(tls));
    this.#queue = new Queue(maxConnections);
    this.#tracer = tracer;
    this.#traceparent = typeof traceparent === "function" ? traceparent : () => traceparent;
  }

  /** Retries until a node has performed or rejected the request.
   * @param {Request & { json?: object }} given
   * @param {Node[]} first the nodes that are preferred */
  send(given, first = []) {
    const request = { ...given, first, traceparent: this.#traceparent(), bytes: given.json ? Buffer.from(JSON.stringify(given.json)) : given.bytes };
    if (!this.#tracer || !request.operation) return this.#sendInTurn(request);
    return traced(this.#tracer, request, (trace) => this.#sendInTurn({ ...request, traceparent: request.traceparent || trace.traceparent }, trace));
  }

  /** @param {Request} request
   * @param {import("./trace.js").Trace} [trace] */
  async #sendInTurn(request, trace) {
    const { signal, skipsQueue, tables = [], headers = {} } = request;
    if (!skipsQueue && !await this.#queue.enter(signal)) throw abortedError(request, signal?.reason, false);
    try {
      const credential = await this.credentialFor(request, false);
      // All attempts have the same timestamp, and the response has the time for the next one.
      const stamp = request.mayStamp && this.settings.stamps && "Idempotency-Key" in headers && this.#times.next(tables);
      if (stamp) request.headers = { ...headers, "Ringfort-Stamp": String(stamp) };
      const began = new Moment(), result = await new Call(this, request, credential, trace).run(), time = result.headers["ringfort-time"];
      if (request.isAboutItems && (time || result.status < 300 || result.body.code?.startsWith("RF-STAMP-"))) this.#times.note(tables, time, began.age);
      return result;
    } finally {
      if (!skipsQueue) this.#queue.leave();
    }
  }

  /** Returns the current credential. Throws if the token function fails, or outlasts the request's signal.
   * @param {Request} request
   * @param {boolean} hasFailed the previous credential was rejected */
  async credentialFor(request, hasFailed) {
    const credential = this.#credentials.get(hasFailed);
    if (!(credential instanceof Promise)) return credential;
    await pause(Infinity, request.signal, credential);
    if (request.signal?.aborted) throw abortedError(request, request.signal.reason, false);
    return credential.catch((cause) => Promise.reject(Object.assign(failure(request, `cannot get the token: ${cause?.message ?? cause}`, false), { cause })));
  }

  /** Returns the nodes that may receive the request, in order of preference.
   * @param {Request} request
   * @param {Credential} credential */
  nodesFor({ first = [], tables = [] }, credential) {
    const nodes = [...first, ...this.names.nodesOf(this.settings.urls), ...this.names.nodesOf(this.members)];
    return this.regions.near(nodes, tables, async (node) => Object((await this.#ask(node, credential, "/api/v1/ring"))?.body).region);
  }

  /** Makes a node perform a strong read, which fails as soon as the node is partitioned from its peers, long before its health routes show that.
   * @param {Node} node
   * @param {Request} like
   * @param {Credential} credential */
  async probe(node, { tables = [] }, credential) {
    const answer = await this.#ask(node, credential, "/api/v1/probe", { table: tables[0] ?? this.settings.table });
    return answer !== undefined && rankOf(answer) !== 0 && (!answer.body.retryable || answer.status === 429);
  }

  /** Sends a background read for the client's own use, and returns the response if there is one.
   * @param {Node} node
   * @param {Credential} credential
   * @param {string} path
   * @param {Request["params"]} [params] */
  async #ask(node, credential, path, params) {
    if (this.settings.closed) return undefined;
    const timeout = Math.min(this.settings.timeout, PROBE_TIMEOUT_MS);
    const one = new Attempt(node, { method: "GET", path, params }, { pool: this.pool, credential, timeout, mayReuse: true, race: {}, isBackground: true });
    await one.ended;
    return one.answer;
  }
}
