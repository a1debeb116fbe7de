// Resolves the host names of URLs. Each address counts as a node, so one DNS name can stand for a whole cluster.
import dns from "node:dns";
import { isIP, isIPv4 } from "node:net";
import { pause } from "./pause.js";

const LOOKUP_MS = 30000; // interval between lookups of a name that is in use
const RETRY_MS = 1000; // the interval while a name has no working address
const WAIT_MS = 3000; // how long a try waits for its first address
const HEAD_START_MS = 100; // how long the first calls wait for the first URL although another is resolved: the first node to respond decides the region

/** @template T
 * @param {T[]} list
 * @returns {T[]} */
export const shuffled = (list) => list.map((one) => ({ one, order: Math.random() })).sort((a, b) => a.order - b.order).map(({ one }) => one);

/** @param {string} host
 * @param {number} port */
const joined = (host, port) => (host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`);

/** One address of a URL. */
export class Node {
  /** @param {Name} name
   * @param {string} ip */
  constructor({ url, host, port }, ip) {
    this.url = url;
    this.host = host.replace(/\.$/, ""); // as in the URL, for TLS
    this.port = port;
    this.ip = ip;
    this.isIPv4 = isIPv4(ip);
    this.authority = joined(this.host, port);
    this.address = joined(ip, port);
  }

  /** True for an IPv4 and an IPv6 address of one name, which may be the same machine.
   * @param {Node} other */
  isTwinOf(other) {
    return this.url === other.url && this.isIPv4 !== other.isIPv4;
  }
}

/** What is known about the host of one URL. Times are from performance.now(). */
class Name {
  /** @type {Node[]} */
  nodes = [];
  error = ""; // of the last lookup
  /** @type {Promise<void> | undefined} */
  pending;
  began = -Infinity;
  due = 0;

  /** @param {string} url */
  constructor(url) {
    const { hostname = "", port = "" } = URL.canParse(url) ? new URL(url) : {};
    this.url = url;
    this.host = hostname.replace(/^\[|\]$/g, "");
    this.port = Number(port || 443);
    this.isFixed = !this.host || isIP(this.host) !== 0;
    if (!this.host) this.error = "invalid URL";
    else if (this.isFixed) this.#take([this.host]);
  }

  /** Starts a lookup if one is due. If that fails, the name keeps its last addresses. */
  refresh() {
    if (this.isFixed || this.pending || performance.now() < this.due) return this;
    this.began = performance.now();
    this.pending = dns.promises.lookup(this.host, { all: true }).then((found) => this.#take(found.map(({ address }) => address))).then(() => "", (error) => error.message)
      .then((error) => {
        [this.error, this.pending, this.due] = [error, undefined, performance.now() + (error ? RETRY_MS : LOOKUP_MS)];
      });
    return this;
  }

  /** Replaces the addresses. Those that remain keep their state and their order, and new ones are shuffled. The family
   * that the resolver prefers comes first, so that neighbours in the list are different machines.
   * @param {string[]} ips */
  #take(ips) {
    const kept = this.nodes.filter(({ ip }) => ips.includes(ip)), added = [...new Set(ips)].filter((ip) => !kept.some((node) => node.ip === ip));
    /** @param {Node} node */
    const rank = (node) => Number(node.isIPv4 !== isIPv4(ips[0]));
    this.nodes = [...kept, ...shuffled(added).map((ip) => new Node(this, ip))].sort((a, b) => rank(a) - rank(b));
  }
}

/** Caches the addresses of URLs. Lookups run in the background, and only calls start them. */
export class Names {
  /** @type {Map<string, Name>} */
  #names = new Map();

  /** @param {string} url */
  #use(url) {
    let name = this.#names.get(url);
    if (!name) this.#names.set(url, name = new Name(url));
    return name.refresh();
  }

  /** Returns the known addresses of the URLs, without waiting for a lookup.
   * @param {string[]} urls */
  nodesOf(urls) {
    const nodes = [];
    for (const url of urls) nodes.push(...this.#use(url).nodes);
    return nodes;
  }

  /** Makes the next call resolve the name again, unless that has just been done.
   * @param {string} url */
  expire(url) {
    const name = this.#use(url);
    name.due = name.began + RETRY_MS;
  }

  /** True if there is no need to call `wait`.
   * @param {string[]} urls */
  isReady(urls) {
    return this.#use(urls[0]).nodes.length !== 0;
  }

  /** Waits until one of the URLs has an address, and returns "". If all lookups fail or take too long, it returns the reason.
   * @param {string[]} urls
   * @param {AbortSignal} [signal] */
  async wait(urls, signal) {
    const began = performance.now(), names = urls.map((url) => this.#use(url)), [first] = names;
    const isResolved = () => names.some(({ nodes }) => nodes.length !== 0);
    for (const name of isResolved() ? [] : names) Object.assign(name, { due: 0 }).refresh(); // each try of a call gets a new lookup
    while (first.nodes.length === 0) {
      const pending = names.flatMap((name) => name.pending ?? []);
      const leftMs = (!isResolved() ? began + WAIT_MS : first.pending && !first.error ? first.began + HEAD_START_MS : 0) - performance.now();
      if (pending.length === 0 || leftMs <= 0 || signal?.aborted) break;
      await pause(Math.ceil(leftMs), signal, Promise.race(pending));
    }
    return isResolved() ? "" : first.error || "the DNS lookup has timed out";
  }

  /** True if the URLs offer no choice of nodes: there is one, with at most one address of each family.
   * @param {string[]} urls */
  isOneHost(urls) {
    const nodes = urls.length === 1 ? this.#use(urls[0]).nodes : [];
    return nodes.length === 1 || (nodes.length === 2 && nodes[0].isTwinOf(nodes[1]));
  }
}
