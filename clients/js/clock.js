// The monotonic clock may stand still while the machine sleeps, and the wall clock may be set back. Where too short an age does harm, both count.

export class Moment {
  monotonic = performance.now();
  wall = Date.now();

  /** Milliseconds since then, by the clock that has gone further. */
  get age() {
    return Math.max(performance.now() - this.monotonic, Date.now() - this.wall);
  }

  /** By how many milliseconds the clocks have parted since then. */
  get drift() {
    return Math.abs(performance.now() - this.monotonic - (Date.now() - this.wall));
  }
}
