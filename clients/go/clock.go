package ringfort

// Measures elapsed time with two clocks, for cases where underestimating it is unsafe. The monotonic clock may
// stop while the machine sleeps, and the wall clock may be set back.

import "time"

// wallClock is replaced by tests, which cannot put the machine to sleep.
var wallClock = func() time.Time { return time.Now().Round(0) }

type moment struct{ monotonic, wall time.Time }

func thisMoment() moment { return moment{time.Now(), wallClock()} }

// age returns the time since m, according to whichever clock has advanced more.
func (m moment) age() time.Duration {
	return max(time.Since(m.monotonic), wallClock().Sub(m.wall))
}

// drift returns how far the two clocks have diverged since m.
func (m moment) drift() time.Duration {
	return (time.Since(m.monotonic) - wallClock().Sub(m.wall)).Abs()
}
