// The change feed consumer. The node assembles the feed, so the client only repeats one long-polling request.
import { RingfortError, passes } from "./errors.js";
import { pause } from "./pause.js";

const WAIT_MS = 15000; // long-poll time: how long a node may delay an empty response
const OUTAGE_MS = 1000; // longest pause between requests during an outage

/** @typedef {{ key: string | Uint8Array }} Item */
/** @typedef {{ listing?: string, deleted?: boolean }} Line */
/** @typedef {{ changes: Line[], cursor: string, time: number, in_listing: boolean, caught_up: boolean, stalled?: boolean, warning?: string }} Page */
/** @typedef {{ kind: string, key?: string | Uint8Array, item?: Item, cursor?: string, time?: number }} Change */
/** @typedef {object} Cluster
 * @property {(request: object, first: import("./names.js").Node[]) => Promise<import("./call.js").Result>} send
 * @property {() => boolean} isClosed
 * @property {(text: string) => void} warn
 * @property {(line: Line) => Item} itemOf */

/** @param {import("./answers.js").Answer} answer */
function pageOf({ status, body, failed }) {
  if (!failed) return /** @type {Page} */ (body);
  if (body.code === "RF-INVALID-VALUE" && body.detail?.includes("cursor")) throw new TypeError("the cursor is not one that changes() has returned");
  throw new RingfortError(status, body);
}

/** @param {Cluster} cluster
 * @param {{ table: string, prefix: Uint8Array, cursor?: string, follow: boolean, signal?: AbortSignal }} terms
 * @returns {AsyncGenerator<Change, void>} */
export async function* readFeed({ send, isClosed, warn, itemOf }, { table, prefix, cursor, follow, signal }) {
  const path = `/api/v1/tables/${encodeURIComponent(table)}/changes`;
  let json = { cursor: String(cursor || "").trim() || undefined }, waitMs = 0, warning, inOutage = false;
  /** The node that responded last.
   * @type {import("./names.js").Node | undefined} */
  let node;
  for (;;) {
    let page;
    try {
      const params = { prefix, wait: waitMs ? `${waitMs}ms` : undefined };
      const answer = await send({ operation: "changes", method: "POST", path, params, json, waitMs, isReadOnly: true, skipsQueue: true, signal }, node ? [node] : []);
      [page, node, inOutage] = [pageOf(answer), answer.node, false];
    } catch (error) {
      if (!(error instanceof RingfortError) || isClosed()) throw error;
      // Until a node has responded once, a failure may mean wrong URLs, so it does not count as an outage.
      const isOutage = passes(error) && (node || error.code);
      if (!isOutage || !(follow || error.status === 429)) throw error;
      if (!inOutage) warn(`the feed of ${table} waits: ${error.message}`);
      inOutage = true;
      await pause(Math.random() * OUTAGE_MS, signal);
      continue;
    }
    if (page.stalled && !follow) throw new RingfortError(503, { code: "RF-QUORUM-UNAVAILABLE", detail: page.warning, retryable: true });
    if (page.warning && page.warning !== warning) warn(page.warning);
    [json, warning] = [{ cursor: page.cursor }, page.warning];
    for (const line of page.changes) {
      const item = itemOf(line);
      yield line.listing ? { kind: line.listing } : line.deleted ? { kind: "deleted", key: item.key } : { kind: "item", key: item.key, item };
    }
    if (!page.in_listing) yield { kind: "cursor", cursor: page.cursor, time: page.time };
    if (page.caught_up && !follow) return;
    if (page.caught_up) waitMs = WAIT_MS;
  }
}
