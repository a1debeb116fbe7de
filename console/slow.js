// Shows the latest slow requests of all nodes. The node asks every other node for them, so this page is not refreshed automatically.
import {get} from "./api.js";
import {byId, date, duration, html, note, show, table, toned} from "./dom.js";

/** @typedef {{at_ms: number, node: string, operation: string, table: ?string, status: ?number, duration_us: number, queue_us: number,
 *   disk_us: number, replica_us: number, replica: ?string, request: ?string}} SlowRequest */

/** @param {number} us */
const time = us => us < 1000 ? "" : duration(us / 1e6);

/** @param {SlowRequest} one */
const row = one => [date(one.at_ms), one.node, one.operation, one.table ?? "", one.status ?? "", time(one.duration_us), time(one.queue_us),
  time(one.disk_us), time(one.replica_us), one.replica ?? "", html("code", {}, one.request ?? "")];

export async function showSlowRequests() {
  try {
    /** @type {{requests: SlowRequest[], unreachable: string[]}} */
    const {requests, unreachable} = await get("/admin/v1/slow-requests");
    show("slow-list", unreachable.length > 0 && html("p", {class: "warn"}, `The entries of ${unreachable.join(", ")} are missing.`),
      requests.length === 0 ? note("No request has been slow since the nodes started.")
        : table(["Time", "Node", "Operation", "Table", "Status", "Total", "Queue", "Disk", "Replicas", "Slowest replica", "Request"], requests.map(row)));
  } catch (error) {
    show("slow-list", toned("bad", /** @type {Error} */ (error).message));
  }
}

byId("slow-refresh")?.addEventListener("click", showSlowRequests);
