package ringfort

// The monotonic clock may stand still while the machine sleeps, and the wall clock may be set back. Where too short an age does harm,
// both count.

import "time"

// wallClock is replaced by tests, which cannot put the machine to sleep.
var wallClock = func() time.Time { return time.Now().Round(0) }

type moment struct{ monotonic, wall time.Time }

func thisMoment() moment { return moment{time.Now(), wallClock()} }

// age is by the clock that has gone further.
func (m moment) age() time.Duration {
	return greatest(time.Since(m.monotonic), wallClock().Sub(m.wall))
}

// drift is how far the clocks have parted since then.
func (m moment) drift() time.Duration {
	return (time.Since(m.monotonic) - wallClock().Sub(m.wall)).Abs()
}
