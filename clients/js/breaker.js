// A circuit breaker: which nodes the client avoids, and the probes that decide it. Only calls start probes, so an idle client sends nothing.
import { Budget, Latency } from "./pace.js";
import { idle } from "./pause.js";

const PROBE_MS = 1000; // interval between probes of an avoided node
const CHECK_MS = 1500; // interval between probes of a node for which calls are waiting
const AVOID_MS = [1000, 30000]; // the minimum time for which a node is avoided doubles from the first to the second, while it keeps failing

/** @typedef {import("./names.js").Node} Node */
/** @typedef {(node: Node) => Promise<boolean>} Probe checks whether a node can serve the call's table */

/** The health of one node. Times are from performance.now(). */
class Health {
  isAvoided = false;
  failedAt = -Infinity;
  hungAt = -Infinity; // when it last failed a probe that another node passed
  changedAt = -Infinity; // when isAvoided last changed
  avoidMs = 0;
  probeDue = 0;
  checkDue = 0;
}

export class Breaker {
  hedges = new Budget(10);
  retries = new Budget(100); // limits retries while all nodes are overloaded
  /** @type {WeakMap<Node, Health>} */
  #health = new WeakMap();
  /** @type {Map<string, Latency>} */
  #latencies = new Map();

  /** @param {Node} node */
  at(node) {
    let health = this.#health.get(node);
    if (!health) this.#health.set(node, health = new Health());
    return health;
  }

  /** @param {string} kind */
  latency(kind) {
    const latency = this.#latencies.get(kind) ?? new Latency();
    this.#latencies.set(kind, latency);
    return latency;
  }

  /** Returns the first node that is not avoided, or else the one whose last failure is oldest. A twin of `except` is chosen only if
   * no other node is healthy, and never if it is avoided, because its address family may not work at all.
   * @param {Node[]} nodes
   * @param {Node} [except] */
  choose(nodes, except) {
    let twin, oldest;
    for (const node of nodes) {
      if (node === except) continue;
      const { isAvoided, failedAt } = this.at(node);
      if (except?.isTwinOf(node)) twin ??= isAvoided ? undefined : node;
      else if (!isAvoided) return node;
      else if (!oldest || failedAt < this.at(oldest).failedAt) oldest = node;
    }
    return twin ?? oldest;
  }

  /** @param {Node[]} nodes */
  areAllAvoided(nodes) {
    return nodes.every((node) => this.at(node).isAvoided);
  }

  /** @param {Node} node */
  avoid(node) {
    const health = this.at(node), now = performance.now();
    health.failedAt = now;
    if (health.isAvoided) return;
    health.avoidMs = now - health.changedAt < AVOID_MS[1] ? Math.min(2 * health.avoidMs, AVOID_MS[1]) : AVOID_MS[0];
    [health.isAvoided, health.changedAt, health.probeDue] = [true, now, now + health.avoidMs];
  }

  /** Probes the avoided nodes that are due, in the background. A lone node gets all calls anyway.
   * @param {Node[]} nodes
   * @param {Probe} probe
   * @param {number} promptMs a node that takes longer is still slow */
  revive(nodes, probe, promptMs) {
    const began = performance.now();
    for (const node of nodes) {
      const health = this.at(node);
      if (!health.isAvoided || began < health.probeDue || nodes.every((other) => other === node)) continue;
      health.probeDue = began + PROBE_MS;
      void probe(node).then((passed) => {
        const now = performance.now();
        if (!passed) health.failedAt = now;
        else if (now - began <= promptMs) [health.isAvoided, health.changedAt] = [false, now];
      });
    }
  }

  /** Returns true at most once in CHECK_MS for each node.
   * @param {Node} node */
  claimCheck(node) {
    const health = this.at(node), isDue = performance.now() >= health.checkDue;
    if (isDue) health.checkDue = performance.now() + CHECK_MS;
    return isDue;
  }

  /** Probes whether a node hangs, for calls such as long polls whose own slowness does not show that. The node is
   * compared with another one, because if all nodes are slow, moving only adds load.
   * @param {Node} node
   * @param {Node | undefined} other
   * @param {Probe} probe
   * @param {number} patienceMs */
  async check(node, other, probe, patienceMs) {
    if (!other || !this.claimCheck(node)) return;
    const passes = probe(node);
    if (await Promise.race([passes, idle(patienceMs)])) return;
    const began = performance.now();
    if (!await probe(other) || await Promise.race([passes, idle(performance.now() - began)])) return;
    this.avoid(node);
    this.at(node).hungAt = performance.now();
  }
}
