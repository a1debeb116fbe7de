// The connection pool. Node's agent cannot open a new connection on demand, and reuses a connection of any age.
import { isIP } from "node:net";
import tls from "node:tls";
import { Moment } from "./clock.js";

const IDLE_MS = 5000; // Nodes and proxies close idle connections later. A write that raced with their close would have an unknown outcome.

/** @typedef {import("./names.js").Node} Node */
/** @typedef {import("./credentials.js").Tls} Tls */
/** @typedef {{ socket: tls.TLSSocket, node: Node, tls: Tls, idleSince?: Moment }} Connection */

/** An idle connection that receives data is out of step with its requests.
 * @this {tls.TLSSocket} */
function destroy() {
  this.destroy();
}

/** @param {Connection} connection */
const isUsable = ({ socket }) => socket.readable && socket.writable;

export class Pool {
  #idleMax;
  /** Only connections with this configuration are kept.
   * @type {Tls | undefined} */
  #tls;
  /** The connection that has been idle longest comes first.
   * @type {Connection[]} */
  #idle = [];
  /** @type {Set<tls.TLSSocket>} */
  #sockets = new Set();
  /** For resuming TLS sessions, which belong to the current configuration.
   * @type {WeakMap<Node, Buffer>} */
  #sessions = new WeakMap();
  /** @type {WeakMap<Node, number>} */
  #handshakes = new WeakMap();
  #isSweeping = false;

  /** @param {number} idleMax */
  constructor(idleMax) {
    this.#idleMax = idleMax;
  }

  /** The number of connections to the node that have been established so far.
   * @param {Node} node */
  handshakes(node) {
    return this.#handshakes.get(node) ?? 0;
  }

  /** Starts to connect to the node's address. The certificate is verified for the host of its URL.
   * @param {Node} node
   * @param {Tls} secure
   * @returns {Connection} */
  open(node, secure) {
    const sessions = secure === this.#tls ? this.#sessions : undefined;
    const socket = tls.connect({ host: node.ip, port: node.port, servername: isIP(node.host) ? undefined : node.host, secureContext: secure.context,
      session: sessions?.get(node) });
    this.#sockets.add(socket.setNoDelay().setKeepAlive(true, 1000));
    socket.on("secureConnect", () => this.#handshakes.set(node, this.handshakes(node) + 1));
    socket.on("session", (session) => sessions?.set(node, session));
    socket.on("error", () => sessions?.delete(node));
    socket.on("close", () => this.#sockets.delete(socket));
    return { socket, node, tls: secure };
  }

  /** Returns the most recently used idle connection to the node, if there is one.
   * @param {Node} node
   * @param {Tls} secure */
  take(node, secure) {
    for (let i = secure === this.#tls ? this.#idle.length - 1 : -1; i >= 0; i--) {
      if (this.#idle[i].node !== node) continue;
      const [one] = this.#idle.splice(i, 1);
      if (isUsable(one) && (one.idleSince?.age ?? 0) < IDLE_MS) {
        one.socket.off("data", destroy).ref();
        return one;
      }
      one.socket.destroy();
    }
    return undefined;
  }

  /** Keeps a connection for reuse, or closes it. Idle connections do not keep the process alive.
   * @param {Connection} one */
  put(one) {
    if (one.tls !== this.#tls || !isUsable(one)) return void one.socket.destroy();
    one.socket.on("data", destroy).unref();
    one.idleSince = new Moment();
    if (this.#idle.push(one) > this.#idleMax) this.#evict();
    if (!this.#isSweeping) this.#sweep();
  }

  /** Closes the oldest idle connection that is not the only one to its node. Otherwise, with a limit below
   * the number of nodes, most routed calls would need a handshake. */
  #evict() {
    const at = this.#idle.findIndex((old) => this.#idle.some((other) => other !== old && other.node === old.node));
    if (at >= 0) this.#idle.splice(at, 1)[0].socket.destroy();
  }

  #sweep() {
    this.#closeIf(({ idleSince }) => (idleSince?.age ?? 0) >= IDLE_MS);
    const age = this.#idle.at(0)?.idleSince?.age;
    this.#isSweeping = age !== undefined;
    if (age !== undefined) setTimeout(() => this.#sweep(), Math.max(1, Math.ceil(IDLE_MS - age))).unref();
  }

  /** @param {(one: Connection) => boolean} isUnwanted */
  #closeIf(isUnwanted) {
    this.#idle = this.#idle.filter((one) => !(isUnwanted(one) && one.socket.destroy()));
  }

  /** Closes the connections to a node that have been idle since before this time.
   * @param {Node} node
   * @param {number} before */
  closeIdle(node, before) {
    this.#closeIf((one) => one.node === node && (one.idleSince?.monotonic ?? 0) <= before);
  }

  /** Closes all idle connections, and from then on keeps only those with the new TLS configuration.
   * @param {Tls} next */
  retire(next) {
    [this.#tls, this.#sessions] = [next, new WeakMap()];
    this.#closeIf(() => true);
  }

  /** Closes all connections, also those in use. */
  close() {
    for (const socket of this.#sockets) socket.destroy();
  }
}
