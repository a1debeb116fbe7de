// Limits the number of requests in flight. The others wait in the order of their arrival.
import { onAbort } from "./pause.js";

export class Queue {
  #free;
  /** @type {Set<() => void>} */
  #waiting = new Set();

  /** @param {number} limit */
  constructor(limit) {
    this.#free = limit;
  }

  /** Takes a place, which the caller gives back with `leave`. The result is false if the signal is aborted first.
   * @param {AbortSignal} [signal]
   * @returns {boolean | Promise<boolean>} */
  enter(signal) {
    if (signal?.aborted) return false;
    if (this.#free > 0) {
      this.#free--;
      return true;
    }
    return new Promise((resolve) => {
      const end = (isAdmitted = true) => {
        this.#waiting.delete(end);
        forget();
        resolve(isAdmitted);
      };
      const forget = onAbort(signal, () => end(false));
      this.#waiting.add(end);
    });
  }

  leave() {
    const [next] = this.#waiting;
    if (next) next();
    else this.#free++;
  }
}
