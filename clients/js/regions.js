// Keeps the requests for a table with `quorum: local` in one region, because other regions know neither its latest writes nor its idempotency keys.

const ASK_MS = 1000; // interval between lookups of a node whose region is unknown

/** @typedef {import("./names.js").Node} Node */

export class Regions {
  /** The region of each table with `quorum: local`.
   * @type {Map<string, string>} */
  #ofTable = new Map();
  /** The region of each member, by its advertised host and port.
   * @type {Map<string, string>} */
  #ofMember = new Map();
  /** The region that a node has reported.
   * @type {WeakMap<Node, string>} */
  #ofNode = new WeakMap();
  /** @type {WeakMap<Node, number>} */
  #askDue = new WeakMap();

  /** @param {Node} node */
  #of(node) {
    return this.#ofNode.get(node) ?? this.#ofMember.get(node.address) ?? this.#ofMember.get(node.authority);
  }

  /** Pins a table to the region of the first node that responded. Returns false if this ring comes from another region.
   * @param {string} table
   * @param {Node} from the node that responded
   * @param {{ region: string, local_to?: string, nodes: { client: string, region: string }[] }} ring */
  take(table, from, { region, local_to: localTo, nodes }) {
    for (const member of nodes) this.#ofMember.set(member.client, member.region);
    this.#ofNode.set(from, region);
    if (localTo && (this.#ofTable.get(table) ?? region) !== region) return false;
    if (localTo && nodes.some((member) => member.region !== region)) this.#ofTable.set(table, region);
    else this.#ofTable.delete(table);
    return true;
  }

  /** Returns the nodes that may serve these tables. If a node is not in the ring, such as a gateway, its region is looked up in the background.
   * @param {Node[]} nodes
   * @param {string[]} tables
   * @param {(node: Node) => Promise<string | undefined>} ask looks up the region of a node */
  near(nodes, tables, ask) {
    const region = tables.map((table) => this.#ofTable.get(table)).find(Boolean);
    if (!region) return nodes;
    for (const node of nodes) {
      if (this.#of(node) || performance.now() < (this.#askDue.get(node) ?? 0)) continue;
      this.#askDue.set(node, performance.now() + ASK_MS);
      void ask(node).then((found) => found && this.#ofNode.set(node, found));
    }
    return nodes.filter((node) => this.#of(node) === region);
  }
}
