package ringfort

// Spans that follow the OpenTelemetry conventions for database clients. They contain no keys, values or tokens.

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
)

// Tracer connects the client to a tracing library. The values of attributes are of the types string, int and bool.
type Tracer interface {
	// Start begins a child of the span in ctx, and returns a context with the new span. isClient
	// is true for a request, whose span has the kind CLIENT, and false for one of its attempts.
	Start(ctx context.Context, name string, isClient bool, attributes map[string]any) (context.Context, Span)
}

// Span is a span that a Tracer has started.
type Span interface {
	// Traceparent returns the span's header of W3C Trace Context, or "".
	Traceparent() string
	// End adds the attributes, sets the status to Error if failed is true, and ends the span.
	End(attributes map[string]any, failed bool)
}

// startSpan begins the span of the request, and makes it the parent of the attempts. It returns nil if the request is not traced.
func (c *call) startSpan() (span Span) {
	if c.isTraced = c.config.Tracer != nil && c.r.operation != ""; !c.isTraced {
		return nil
	}
	table := cmp.Or(c.r.table, c.r.changedTable)
	attributes := map[string]any{"db.system.name": "ringfort", "db.operation.name": c.r.operation, "db.collection.name": table}
	if c.r.batchSize > 1 {
		attributes["db.operation.batch.size"] = c.r.batchSize
	}
	c.ctx, span = c.config.Tracer.Start(c.ctx, c.r.operation+" "+table, true, attributes)
	c.r.traceparent = cmp.Or(c.r.traceparent, span.Traceparent())
	return span
}

// endSpan ends the span of the request. Its server is the node whose response counts, or else the last one that was tried.
func (c *call) endSpan(span Span, answer *response, err error) {
	attributes := map[string]any{}
	if answer != nil {
		addServer(attributes, answer.node)
	} else if c.newest != nil {
		addServer(attributes, c.newest.node)
	}
	span.End(attributes, addError(attributes, answer, err))
}

func (c *call) startAttemptSpan(one *try) {
	if c.isTraced {
		attributes := map[string]any{"ringfort.attempt": c.nAttempts, "ringfort.hedge": one.isHedge}
		addServer(attributes, one.node)
		_, one.span = c.config.Tracer.Start(c.ctx, "attempt", false, attributes)
	}
}

func endAttemptSpan(one *try, hasEnded bool) {
	switch {
	case one.span == nil:
	case !hasEnded || one.err == errWithdrawn:
		one.span.End(map[string]any{"ringfort.abandoned": true}, false)
	default:
		attributes := map[string]any{}
		one.span.End(attributes, addError(attributes, one.answer, one.err))
	}
}

func addServer(attributes map[string]any, to *node) {
	attributes["server.address"], attributes["server.port"] = to.host, to.port
	if to.authority != to.address {
		attributes["network.peer.address"] = to.ip.String()
	}
}

// addError describes a failure, and reports whether there is one. A missing item is not a failure.
func addError(attributes map[string]any, answer *response, err error) bool {
	if err != nil {
		attributes["error.type"] = errorType(err)
		return true
	}
	problem := answer.trouble()
	if (answer.problem == nil && answer.outage == nil) || problem.Code == "RF-ITEM-NOT-FOUND" {
		return false
	}
	status := strconv.Itoa(answer.status)
	attributes["db.response.status_code"], attributes["error.type"] = status, cmp.Or(problem.Code, status)
	return true
}

// errorType names the reason why there is no response. The error's own text would have too many different values.
func errorType(err error) string {
	network, isOfNetwork := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, context.Canceled):
		return "canceled"
	case isOfNetwork && network.Timeout():
		return "timeout"
	case isTLSFailure(err):
		return "tls"
	}
	return "no_response"
}
