package ringfort

// Client timestamps for writes, derived from the nodes' time. A wrong timestamp costs a second request or an error, but never reorders writes.

import (
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	stampFresh = time.Second // the time in a slower response is too old to use
	stampKeep  = time.Minute
	// If the two clocks diverge by more than this, the machine may have slept, and a TTL would count from before the sleep.
	stampDrift = 250 * time.Millisecond
)

// stamps holds the last Ringfort-Time header received for each table.
type stamps struct {
	mu    sync.Mutex
	times map[string]stampTime
}

type stampTime struct {
	nodeMicros, lastMicros int64
	at                     moment
}

// note records the Ringfort-Time header of a response. If it is missing, writes to the table get no more timestamps.
func (s *stamps) note(table, header string, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	micros, err := strconv.ParseInt(header, 10, 64)
	if err != nil || micros <= 0 {
		delete(s.times, table)
	} else if took < stampFresh {
		last := s.times[table].lastMicros
		if last >= micros+stampFresh.Microseconds() { // the nodes' clocks were set back
			last = 0
		}
		if s.times == nil {
			s.times = map[string]stampTime{}
		}
		s.times[table] = stampTime{micros, last, thisMoment()}
	}
}

// next returns the timestamp for a write, or 0 if no usable time is known for the table.
func (s *stamps) next(table string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	known, ok := s.times[table]
	if !ok || known.at.age() >= stampKeep || known.at.drift() >= stampDrift {
		return 0
	}
	known.lastMicros++
	if now := known.nodeMicros + time.Since(known.at.monotonic).Microseconds(); now > known.lastMicros {
		known.lastMicros = now
	}
	s.times[table] = known
	return known.lastMicros
}

// mayFallBack reports whether it is certain that no attempt with the timestamp takes effect, so that the write may be resent
// without it. A table that no longer accepts timestamps cannot rule out earlier attempts.
func mayFallBack(problem *Error, inDoubt bool) bool {
	return problem != nil && (problem.Code == "RF-STAMP-PASSED" || (problem.Code == "RF-STAMP-UNSUPPORTED" && !inDoubt))
}

// stamp gives a write its client timestamp, if it may have one. All its attempts share that timestamp.
func (c *cluster) stamp(r *request) {
	if r.mayStamp && !c.config.NoStamps {
		if stamp := c.stamps.next(r.table); stamp != 0 {
			r.header = map[string]string{"Idempotency-Key": r.header["Idempotency-Key"], "Ringfort-Stamp": strconv.FormatInt(stamp, 10)}
		}
	}
}

// noteTime takes the time for the table's next timestamp from a response about items.
func (c *cluster) noteTime(table string, answer *response, took time.Duration) {
	offered := answer.header.Get("Ringfort-Time")
	if offered != "" || answer.status < 300 || strings.HasPrefix(answer.trouble().Code, "RF-STAMP-") {
		c.stamps.note(table, offered, took)
	}
}
