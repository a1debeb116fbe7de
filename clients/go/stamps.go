package ringfort

// The times from which a client stamps its writes. Wrong times cost a second request or an error, and never the order of writes.

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	stampFresh = time.Second // an answer that took longer has too old a time
	stampKeep  = time.Minute
	// If the two clocks part by more, the machine may have slept, and a TTL would count from before that.
	stampDrift = 250 * time.Millisecond
)

// stamps has the last Ringfort-Time of each table.
type stamps struct {
	mu    sync.Mutex
	times map[string]stampTime
}

type stampTime struct {
	nodeMicros, lastMicros int64
	at                     moment
}

// note takes the header of an answer. Without one, the table gets no more stamps.
func (s *stamps) note(table, header string, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	micros, err := strconv.ParseInt(header, 10, 64)
	if err != nil || micros <= 0 {
		delete(s.times, table)
	} else if took < stampFresh {
		last := s.times[table].lastMicros
		if last >= micros+stampFresh.Microseconds() { // the clocks were set back
			last = 0
		}
		if s.times == nil {
			s.times = map[string]stampTime{}
		}
		s.times[table] = stampTime{micros, last, thisMoment()}
	}
}

// next returns 0 if the table has no time.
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

// mayFallBack says whether it is certain that no try with the stamp takes effect. A table that takes no stamps any more cannot judge
// earlier tries.
func mayFallBack(problem *Error, inDoubt bool) bool {
	return problem != nil && (problem.Code == "RF-STAMP-PASSED" || (problem.Code == "RF-STAMP-UNSUPPORTED" && !inDoubt))
}

// sendStamped sends a request about items. All its tries have the same stamp, and its answer has the time for the next one.
func (c *Client) sendStamped(ctx context.Context, r request) (*response, error) {
	if r.mayStamp && !c.config.NoStamps {
		if stamp := c.stamps.next(c.table); stamp != 0 {
			r.header = map[string]string{"Idempotency-Key": r.header["Idempotency-Key"], "Ringfort-Stamp": strconv.FormatInt(stamp, 10)}
		}
	}
	began := thisMoment()
	answer, err := c.send(ctx, r)
	if err != nil {
		return nil, err
	}
	offered := answer.header.Get("Ringfort-Time")
	if offered != "" || answer.status < 300 || (answer.problem != nil && strings.HasPrefix(answer.problem.Code, "RF-STAMP-")) {
		c.stamps.note(c.table, offered, began.age())
	}
	return answer, nil
}
