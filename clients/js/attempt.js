// Sends a single attempt of a request.
import https from "node:https";
import { answerOf, isFailedBatch } from "./answers.js";

const CONNECT_MS = 3000; // without any new connection to a node, after which those that are being opened are given up
const CONNECT_CHECKS = 6; // in that time
const CERTIFICATE_ALERT = /^ERR_SSL_.*ALERT.*(CERTIFICATE|UNKNOWN_CA)/;

/** @typedef {import("./pool.js").Connection} Connection */
/** @typedef {{ winner?: Attempt }} Race is shared by attempts of which only the first to connect is sent */
/** @typedef {object} Terms
 * @property {import("./pool.js").Pool} pool
 * @property {import("./credentials.js").Credential} credential
 * @property {number} timeout
 * @property {boolean} mayReuse it may use an idle connection
 * @property {Race} race
 * @property {boolean} [isBackground] it does not keep the process alive */

/** URLSearchParams would replace the bytes of a key that are not UTF-8.
 * @param {object} params */
function queryOf(params) {
  /** @param {string} byte */
  const escape = (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  /** @param {unknown} value */
  const encode = (value) => (Buffer.isBuffer(value) ? value : Buffer.from(String(value))).toString("latin1").replace(/[^\w.~-]/g, escape);
  return Object.entries(params).filter(([, value]) => value !== undefined && value !== null).map(([name, value]) => `${name}=${encode(value)}`).join("&");
}

export class Attempt {
  began = performance.now();
  isSent = false; // the node may have received the request
  isAnswering = false;
  isHedge = false; // it was started while another attempt was running
  isOutrun = false; // another attempt of its race has connected first
  isTlsFailure = false; // either side has rejected the other's certificate
  /** @type {import("./answers.js").Answer | undefined} */
  answer;
  error = "";
  /** @type {import("./trace.js").Span | undefined} */
  span;
  #request;
  #terms;
  /** The connection, until it is closed or back in the pool.
   * @type {Connection | undefined} */
  #connection;
  #limit;
  /** @type {NodeJS.Timeout | undefined} */
  #connecting;
  #tell = () => {};

  /** Starts the attempt.
   * @param {import("./names.js").Node} node
   * @param {import("./call.js").Request} request
   * @param {Terms} terms */
  constructor(node, request, terms) {
    const { pool, credential, timeout, mayReuse, race } = terms;
    this.node = node;
    this.race = race;
    /** Settles once `answer` or `error` is set.
     * @type {Promise<void>} */
    this.ended = new Promise((resolve) => (this.#tell = resolve));
    this.#request = request;
    this.#terms = terms;
    this.#limit = setTimeout(() => this.stop(), Math.min(timeout, request.timeout ?? Infinity) + (request.waitMs ?? 0)).unref(); // the socket keeps the process alive
    try {
      const idle = mayReuse ? pool.take(node, credential.tls) : undefined;
      const connection = this.#connection = idle ?? pool.open(node, credential.tls);
      if (terms.isBackground) connection.socket.unref();
      if (idle) this.#send(connection);
      else this.#sendWhenConnected(connection);
    } catch (error) {
      this.#fail(error);
    }
  }

  get hasEnded() {
    return Boolean(this.answer ?? this.error);
  }

  /** Aborts the attempt, unless it has ended. If it has not been sent, it never will be. */
  stop() {
    this.#end({ error: "timeout" });
  }

  /** @param {Partial<Attempt>} result */
  #end(result) {
    if (this.hasEnded) return;
    clearTimeout(this.#limit);
    clearInterval(this.#connecting);
    if (result.error) this.#connection?.socket.destroy();
    Object.assign(this, result);
    this.#tell();
  }

  /** @param {any} error */
  #fail(error) {
    const { socket, idleSince } = this.#connection ?? {};
    // With TLS 1.3, a node rejects the certificate after the client's handshake has ended, but before it reads the request.
    const isRejected = !idleSince && !this.isAnswering && CERTIFICATE_ALERT.test(error.code);
    const isTlsFailure = isRejected || (!this.isSent && Boolean(socket?.authorizationError));
    this.#end({ error: error.message || error.code || error.name, isSent: this.isSent && !isRejected, isTlsFailure });
  }

  /** @param {Connection} connection */
  #sendWhenConnected(connection) {
    const { socket } = connection;
    /** @param {unknown} error */
    const fail = (error) => this.#fail(error), lose = () => this.#end({ error: "the connection was closed" });
    socket.on("error", fail).on("close", lose).once("secureConnect", () => {
      socket.off("close", lose);
      clearInterval(this.#connecting);
      if (!this.hasEnded) this.#send(connection);
      process.nextTick(() => socket.off("error", fail)); // by then, the request listens
    });
    if (!this.#terms.isBackground) this.#connecting = this.#stopWhenSilent();
  }

  /** Stops the attempt when no connection to the node has been established for a while. The handshakes of a burst wait for each
   * other, and giving up the late ones would only add more. Counting checks instead of time ignores a stall of this process. */
  #stopWhenSilent() {
    const { pool, timeout } = this.#terms;
    let handshakes = pool.handshakes(this.node), silent = 0;
    return setInterval(() => {
      silent = handshakes === pool.handshakes(this.node) ? silent + 1 : 0;
      handshakes = pool.handshakes(this.node);
      if (silent === CONNECT_CHECKS) this.stop();
    }, Math.min(timeout, CONNECT_MS) / CONNECT_CHECKS);
  }

  /** @param {Connection} connection */
  #send(connection) {
    if (this.race.winner) {
      this.#release();
      return this.#end({ error: "another attempt has connected first", isOutrun: true });
    }
    const { method, path, params = {}, bytes, traceparent } = this.#request, { token } = this.#terms.credential;
    const headers = { Connection: "keep-alive", ...(token && { Authorization: `Bearer ${token}` }), ...(traceparent && { traceparent }),
      ...(bytes && { "Content-Type": "application/json", "Content-Length": bytes.length }), ...this.#request.headers };
    try {
      const outgoing = https.request(`${this.node.url}${path}?${queryOf(params)}`, { method, headers, defaultPort: 443, createConnection: () => connection.socket });
      [this.isSent, this.race.winner] = [true, this];
      outgoing.on("error", (error) => this.#fail(error)).on("response", (response) => this.#receive(response, outgoing));
      outgoing.end(bytes);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** @param {import("node:http").IncomingMessage} response
   * @param {import("node:http").ClientRequest} outgoing */
  #receive(response, outgoing) {
    /** @type {Buffer[]} */
    const parts = [];
    this.isAnswering = true;
    response.on("data", (part) => parts.push(part)).on("error", (error) => this.#fail(error)).on("end", () => {
      const headers = /** @type {Record<string, string>} */ (response.headers);
      const answer = answerOf(this.#request, response.statusCode ?? 0, headers, Buffer.concat(parts));
      const isFaulty = (answer.body.retryable && answer.status !== 429) || isFailedBatch(answer);
      // Node frees the socket once it has also written the request. After an early rejection of a large body, that may never happen.
      const isStuck = answer.failed && !outgoing.writableFinished && (this.#request.bytes?.length ?? 0) > outgoing.writableHighWaterMark;
      if (isFaulty || isStuck || !outgoing.shouldKeepAlive) this.#connection?.socket.destroy();
      else this.#connection?.socket.once("free", () => this.#release());
      this.#end({ answer });
    });
  }

  #release() {
    if (this.#connection) this.#terms.pool.put(this.#connection);
    this.#connection = undefined;
  }
}
