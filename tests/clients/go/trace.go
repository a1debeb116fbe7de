package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"

	"ringfort"
)

// recorder is a tracer that keeps the finished spans.
type recorder struct {
	mu       sync.Mutex
	finished []*span
}

type span struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Parent     string `json:"parent"`
	Trace      string `json:"trace"`
	Attributes object `json:"attributes"`
	Error      bool   `json:"error"`
}

type spanKey struct{}

var spans recorder

func (r *recorder) Start(ctx context.Context, name string, _ bool, attributes object) (context.Context, ringfort.Span) {
	one := &span{Name: name, ID: fmt.Sprintf("%016x", rand.Uint64()), Trace: fmt.Sprintf("%032x", rand.Uint64()), Attributes: attributes}
	if parent, ok := ctx.Value(spanKey{}).(*span); ok {
		one.Parent, one.Trace = parent.ID, parent.Trace
	}
	return context.WithValue(ctx, spanKey{}, one), one
}

// take returns the spans that have finished since its last call.
func (r *recorder) take() []*span {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := append([]*span{}, r.finished...)
	r.finished = nil
	return taken
}

func (s *span) Traceparent() string { return "00-" + s.Trace + "-" + s.ID + "-01" }

func (s *span) End(attributes object, failed bool) {
	spans.mu.Lock()
	defer spans.mu.Unlock()
	maps.Copy(s.Attributes, attributes)
	s.Error, spans.finished = failed, append(spans.finished, s)
}
