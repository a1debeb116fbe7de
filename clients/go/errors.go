package ringfort

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Sentinel errors, for use with errors.Is.
var (
	// ErrNotFound means that the item does not exist. A missing table is a different error.
	ErrNotFound = errors.New("ringfort: no such item")
	// ErrConflict means that a conditional write failed, because the item is not in the expected state.
	ErrConflict = errors.New("ringfort: the condition does not hold")
	// ErrRefused means that an update cannot be applied to the item's current value: a test failed, or a number would exceed its bound.
	ErrRefused = errors.New("ringfort: the update cannot be applied to the item")
	// ErrUnknownOutcome means that a write may have been applied, or may still be.
	ErrUnknownOutcome = errors.New("ringfort: the outcome of the write is unknown")
	// ErrSiblings means that the item has several values. Get returns it together with the item.
	ErrSiblings = errors.New("ringfort: the item has several values: merge its Siblings, and put the result with its Context")
	// ErrLocked means that somebody else has the lock.
	ErrLocked = errors.New("ringfort: somebody else has the lock")
	// ErrLockLost means that a lock could not be renewed in time or was taken away, so somebody else may have had it meanwhile.
	ErrLockLost = errors.New("ringfort: the lock is not held any more")
	// ErrNotALock means that the key of a lock has an ordinary item, which nobody would release.
	ErrNotALock = errors.New("ringfort: the item is not a lock")

	errClosed = errors.New("the client is closed")
)

// Error describes a failed request. It holds the most informative response of all attempts, which need not be the last one.
type Error struct {
	// Status is the HTTP status, or 0 if no node responded.
	Status int    `json:"-"`
	Code   string `json:"code"`
	Detail string `json:"detail"`
	// WriteOutcome is "not_applied" if no attempt of a write can have been applied, and otherwise "unknown".
	// It is "applied" if an update has taken effect, and the nodes no longer have its result.
	WriteOutcome string `json:"write_outcome"`
	Retryable    bool   `json:"retryable"`
	RequestID    string `json:"request_id"`
	// Reason says why an update was refused: "bound", "test", "missing" or "data". Custom plugins may give none.
	Reason string `json:"reason"`
	// Fields are the parts of the request that are wrong.
	Fields []struct{ Pointer, Detail string } `json:"errors"`

	cause error
}

var (
	tokens   = regexp.MustCompile(`rft_[0-9a-f]{8,}`)
	controls = regexp.MustCompile(`[\p{Cc}\x{202a}-\x{202e}\x{2066}-\x{2069}]`)
)

// Error returns the message, with access tokens masked and terminal control characters escaped.
func (e *Error) Error() string {
	var text strings.Builder
	fmt.Fprintf(&text, "ringfort: %s (%s)", e.Detail, cmp.Or(e.Code, fmt.Sprint(e.Status)))
	for _, field := range e.Fields {
		fmt.Fprintf(&text, "; %s: %s", field.Pointer, field.Detail)
	}
	escape := func(found string) string { return fmt.Sprintf(`\u%04x`, []rune(found)[0]) }
	return controls.ReplaceAllStringFunc(tokens.ReplaceAllString(text.String(), "rft_***"), escape)
}

// Unwrap returns the reason why no node responded, such as the context's error.
func (e *Error) Unwrap() error { return e.cause }

// Is matches the errors of this package.
func (e *Error) Is(target error) bool {
	switch target {
	case ErrNotFound:
		return e.Code == "RF-ITEM-NOT-FOUND"
	case ErrConflict:
		return e.Status == 412 && e.Code != ""
	case ErrRefused:
		return e.Code == "RF-UPDATE-REFUSED"
	case ErrNotALock:
		return e.Code == "RF-NOT-A-LOCK"
	case ErrUnknownOutcome:
		return e.WriteOutcome == "unknown"
	}
	return false
}

// problemOf returns the *Error in err, or a zero Error for nil and for other errors.
func problemOf(err error) *Error {
	problem := &Error{}
	errors.As(err, &problem)
	return problem
}

// passes reports whether the error is a temporary outage, and not a rejection.
func passes(err error) bool {
	problem := problemOf(err)
	return problem.Retryable || (problem.cause != nil && problem.cause != errClosed)
}
