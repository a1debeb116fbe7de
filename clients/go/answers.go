package ringfort

// Classifies responses. No header identifies a node's response, so it is distinguished from a gateway's by its shape.

import (
	"cmp"
	"encoding/json"
	"net/http"
	"path"
	"strings"
)

type response struct {
	node    *node
	status  int
	header  http.Header
	body    []byte
	problem *Error // nil on success; an Error without a code is a gateway's error page
	// outage is set if every operation of a batch failed temporarily, because a node that is partitioned from its peers still returns 200.
	outage  *Error
	inDoubt bool // another attempt may have been applied
}

// failure returns the error of one batch operation, with its write outcome corrected for earlier attempts that may have been applied.
func (r *response) failure(problem *Error) *Error {
	if r.inDoubt && problem.WriteOutcome != "" {
		problem.WriteOutcome = "unknown"
	}
	return problem
}

// decode parses a response body. It takes both results of send, so that the call can be passed directly.
func decode[T any](answer *response, err error) (T, error) {
	var body T
	if err == nil && answer.problem != nil {
		err = answer.problem
	} else if err == nil {
		err = json.Unmarshal(answer.body, &body)
	}
	return body, err
}

// present notes that an object has a member, without decoding it.
type present bool

func (p *present) UnmarshalJSON([]byte) error {
	*p = true
	return nil
}

type briefResult struct {
	Status int
	Body   Error
}

func outageOf(results []briefResult) (outage *Error) {
	for i, one := range results {
		if one.Status < 503 || !one.Body.Retryable {
			return nil
		}
		if outage == nil || one.Body.WriteOutcome == "unknown" {
			outage = &results[i].Body
		}
	}
	return outage
}

// takeSuccess reports whether the response has the shape of a node's success on the requested route.
func (r *response) takeSuccess(asked *request) bool {
	if asked.method == http.MethodPatch {
		return (r.status == 204 && r.header.Get("Ringfort-Replicas") != "") || (r.status == 200 && r.header.Get("Content-Type") == "application/octet-stream")
	}
	if r.status > 300 {
		return r.status == 304 && asked.wait != 0
	}
	var has struct {
		Version, Context, Siblings, Items, Changes, Node, Nodes, State present
		Results                                                        []briefResult
	}
	if json.Unmarshal(r.body, &has) != nil {
		return false
	}
	if strings.HasPrefix(asked.path, "/admin/") {
		return bool(has.State)
	}
	switch path.Base(asked.path) {
	case "batch":
		r.outage = outageOf(has.Results)
		return has.Results != nil
	case "items", "query":
		return bool(has.Items)
	case "changes":
		return bool(has.Changes)
	case "probe":
		return bool(has.Node)
	case "ring":
		return bool(has.Nodes)
	}
	return bool(has.Version || has.Context || has.Siblings)
}

// judge sets r.problem unless the response is a success. A gateway may have forwarded the request, whatever its response says.
func (r *response) judge(asked *request) {
	if r.takeSuccess(asked) {
		return
	}
	r.problem = &Error{Status: r.status}
	if r.status < 400 || json.Unmarshal(r.body, r.problem) != nil || !strings.HasPrefix(r.problem.Code, "RF-") {
		r.problem = &Error{Status: r.status, Detail: cmp.Or(string(r.body[:min(len(r.body), 200)]), "an empty response"), WriteOutcome: "unknown",
			Retryable: r.status == 429 || (r.status >= 502 && r.status <= 504)}
	}
}

// trouble returns the response's problem or outage, or a zero Error for a success.
func (r *response) trouble() Error { return orZero(cmp.Or(r.problem, r.outage)) }

// isUnchanged reports whether a long poll has ended without a change.
func (r *response) isUnchanged() bool { return r.status == 304 && r.problem == nil }

// The ranks of failed responses, from the least to the most informative.
const (
	ofGateway = iota
	outOfService
	ofNode
)

func (r *response) rank() int {
	if r.problem != nil {
		switch r.problem.Code {
		case "":
			return ofGateway
		case "RF-STARTING", "RF-DRAINING", "RF-NODE-LEFT":
			return outOfService
		}
	}
	return ofNode
}

// settles reports whether the rejection is final for all attempts of the write, including those with an unknown outcome.
func (r *response) settles(asked *request) bool {
	switch r.trouble().Code {
	case "RF-STAMP-PASSED":
		return true
	case "RF-PRECONDITION-FAILED", "RF-UPDATE-REFUSED", "RF-ITEM-NOT-FOUND", "RF-VALUE-REFUSED":
		return asked.agreed && asked.isSafe()
	}
	return r.trouble().WriteOutcome == "applied"
}
