package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
)

// Problem is the body of every error response. The client returns it as an error, which errors.Is matches with the
// sentinel error that occurred on the server, such as deadletter.ErrUnknown.
type Problem struct {
	Code    string `json:"code"` // a stable name for programs, listed in openapi.yaml
	Message string `json:"message"`
	// Problems lists the individual errors if there are several.
	Problems []string `json:"problems,omitempty"`
}

// Error returns the text of the server's error.
func (p *Problem) Error() string {
	if len(p.Problems) > 0 {
		return strings.Join(p.Problems, "\n")
	}
	return p.Message
}

// Is reports whether p.Code is the API's error code for target, a sentinel error such as deadletter.ErrUnknown.
func (p *Problem) Is(target error) bool {
	for _, c := range codes {
		if c.Name == p.Code {
			return c.Err == target
		}
	}
	return false
}

var errSlow = errors.New("the request timed out: narrow it to a shorter time range or one topic")

// codes maps errors to the API's stable codes and statuses. The first match wins, so specific errors come
// before general ones.
var codes = httpapi.NewCodes(
	httpapi.NewCode("ambiguous", http.StatusBadRequest, deadletter.ErrAmbiguous),
	httpapi.NewCode("unknown", http.StatusNotFound, deadletter.ErrUnknown),
	httpapi.NewCode("running", http.StatusConflict, deadletter.ErrRunning),
	httpapi.NewCode("other_store", http.StatusConflict, dlqops.ErrOtherStore),
	httpapi.NewCode("no_store", http.StatusNotImplemented, deadletter.ErrNoStore),
	httpapi.NewCode("unavailable", http.StatusServiceUnavailable, deadletter.ErrUnavailable),
	httpapi.NewCode("schema_registry", http.StatusServiceUnavailable, deadletter.ErrSchemas),
	httpapi.NewCode("replaced", http.StatusConflict, deadletter.ErrReplaced),
	httpapi.NewCode("brokers", http.StatusServiceUnavailable, deadletter.ErrBrokers),
	httpapi.NewCode("brokers", http.StatusServiceUnavailable, deadletter.ErrStuck),
	httpapi.NewCode("brokers", http.StatusServiceUnavailable, deadletter.ErrInDoubt),
	httpapi.NewCode("slow", http.StatusServiceUnavailable, errSlow),
	httpapi.NewCode("slow", http.StatusServiceUnavailable, context.DeadlineExceeded),
	httpapi.NewCode("request", http.StatusBadRequest, deadletter.ErrRequest),
)

// problemOf converts an error to a response body and an HTTP status.
func problemOf(err error) (*Problem, int) {
	p, status := codes.Problem(err)
	return (*Problem)(p), status
}

// badRequest makes an error match deadletter.ErrRequest without changing its text.
func badRequest(err error) error { return httpapi.Mark(err, deadletter.ErrRequest) }
