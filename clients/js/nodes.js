// Which nodes the client avoids, and the probes that decide it. Only calls start probes, so a client that is not in use sends nothing.
import { Budget, Latency } from "./pace.js";
import { idle } from "./pause.js";

const PROBE_MS = 1000; // between the probes of an avoided node
const CHECK_MS = 1500; // between those of a node for which calls wait
const AVOID_MS = [1000, 30000]; // the shortest time for which a node is avoided doubles between these, while it keeps failing

/** @typedef {(url: string) => Promise<boolean>} Probe whether a node serves what a call is about */

/** The times are those of performance.now(). */
class Node {
  isAvoided = false;
  failedAt = -Infinity;
  hungAt = -Infinity; // when it last failed a probe that another node passed
  changedAt = -Infinity; // of isAvoided
  avoidMs = 0;
  probeDue = 0;
  checkDue = 0;
}

export class Nodes {
  hedges = new Budget(10);
  retries = new Budget(100); // while all nodes are overloaded
  /** @type {Map<string, Node>} */
  #nodes = new Map();
  /** @type {Map<string, Latency>} */
  #latencies = new Map();

  /** @param {string} url */
  at(url) {
    const node = this.#nodes.get(url) ?? new Node();
    this.#nodes.set(url, node);
    return node;
  }

  /** @param {string} kind */
  latency(kind) {
    const latency = this.#latencies.get(kind) ?? new Latency();
    this.#latencies.set(kind, latency);
    return latency;
  }

  /** The first URL that is not avoided; else the one whose failure is longest ago; "" if there is none.
   * @param {string[]} urls
   * @param {string} [except] */
  choose(urls, except) {
    let best = "";
    for (const url of urls) {
      if (url === except) continue;
      if (!this.at(url).isAvoided) return url;
      if (!best || this.at(url).failedAt < this.at(best).failedAt) best = url;
    }
    return best;
  }

  /** @param {string} url */
  avoid(url) {
    const node = this.at(url), now = performance.now();
    node.failedAt = now;
    if (node.isAvoided) return;
    node.avoidMs = now - node.changedAt < AVOID_MS[1] ? Math.min(2 * node.avoidMs, AVOID_MS[1]) : AVOID_MS[0];
    [node.isAvoided, node.changedAt, node.probeDue] = [true, now, now + node.avoidMs];
  }

  /** Probes the avoided nodes whose turn it is, in the background.
   * @param {string[]} urls
   * @param {Probe} probe
   * @param {number} promptMs a node that takes longer is still slow */
  revive(urls, probe, promptMs) {
    const began = performance.now();
    for (const url of urls) {
      const node = this.#nodes.get(url);
      if (!node?.isAvoided || began < node.probeDue || !this.choose(urls, url)) continue;
      node.probeDue = began + PROBE_MS;
      void probe(url).then((passed) => {
        const now = performance.now();
        if (!passed) node.failedAt = now;
        else if (now - began <= promptMs) [node.isAvoided, node.changedAt] = [false, now];
      });
    }
  }

  /** Finds out whether a node hangs, for calls that cannot tell. It is compared with another one: if all are slow, moving only adds load.
   * @param {string} url
   * @param {string} other
   * @param {Probe} probe
   * @param {number} patienceMs */
  async check(url, other, probe, patienceMs) {
    const node = this.at(url);
    if (!other || performance.now() < node.checkDue) return;
    node.checkDue = performance.now() + CHECK_MS;
    const passes = probe(url);
    if (await Promise.race([passes, idle(patienceMs)])) return;
    const began = performance.now();
    if (!await probe(other) || await Promise.race([passes, idle(performance.now() - began)])) return;
    this.avoid(url);
    node.hungAt = performance.now();
  }
}
