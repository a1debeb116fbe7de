// The times from which a client stamps its writes. Wrong times cost a second request or an error, and never the order of writes.
import { Moment } from "./clock.js";

const FRESH_MS = 1000; // an answer that took longer has too old a time
const KEEP_MS = 60000;
const DRIFT_MS = 250; // between the two clocks. Beyond it the machine may have slept, and a ttl would count from before that

/** The last `Ringfort-Time` of each table. */
export class Stamps {
  /** @type {Map<string, { nodeUs: number, at: Moment, lastUs: number }>} */
  #times = new Map();

  /** Takes the header of an answer about these tables. Without one, they get no more stamps.
   * @param {string[]} tables
   * @param {string | undefined} header
   * @param {number} tookMs */
  note(tables, header, tookMs) {
    const nodeUs = Number(header);
    for (const table of tables) {
      if (!(Number.isSafeInteger(nodeUs) && nodeUs > 0)) {
        this.#times.delete(table);
      } else if (tookMs < FRESH_MS) {
        const before = this.#times.get(table)?.lastUs ?? 0;
        const lastUs = before < nodeUs + FRESH_MS * 1000 ? before : 0; // else the clocks were set back
        this.#times.set(table, { nodeUs, at: new Moment(), lastUs });
      }
    }
  }

  /** A stamp for a write to these tables, or 0 if one of them has no time.
   * @param {string[]} tables
   * @returns {number} */
  next(tables) {
    const now = performance.now();
    const times = tables.flatMap((table) => this.#times.get(table) ?? []).filter(({ at }) => at.age < KEEP_MS && at.drift < DRIFT_MS);
    if (times.length < tables.length) return 0;
    const stamp = Math.max(0, ...times.flatMap((one) => [one.nodeUs + Math.floor((now - one.at.monotonic) * 1000), one.lastUs + 1]));
    for (const one of times) one.lastUs = stamp;
    return stamp;
  }
}

/** Is it certain that no try with the stamp takes effect? A table that takes no stamps any more cannot judge earlier tries.
 * @param {{ code?: string }} problem
 * @param {boolean} inDoubt
 * @returns {boolean} */
export const mayFallBack = ({ code }, inDoubt) => code === "RF-STAMP-PASSED" || (code === "RF-STAMP-UNSUPPORTED" && !inDoubt);
