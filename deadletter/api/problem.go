package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"delay-scheduler/deadletter"
)

// Problem is why something is refused. It is the body of every answer that is no success,
// and an error that errors.Is takes for the one which the server had.
type Problem struct {
	Code    string `json:"code"` // for programs, see codes
	Message string `json:"message"`
	// Problems are there if it is more than one.
	Problems []string `json:"problems,omitempty"`
}

// Error gives the text that the server's error had.
func (p *Problem) Error() string {
	if len(p.Problems) > 0 {
		return strings.Join(p.Problems, "\n")
	}
	return p.Message
}

// Is makes an error of package deadletter survive the wire.
func (p *Problem) Is(target error) bool {
	for _, c := range codes {
		if c.code == p.Code {
			return c.err == target
		}
	}
	return false
}

// What only HTTP can get wrong.
var (
	errToken       = errors.New("the token is missing or wrong: send it as Authorization: Bearer TOKEN (see http.token_file)")
	errNoToken     = errors.New("the API is read-only because the server has no token: set http.token_file, and send the token as Authorization: Bearer TOKEN")
	errHost        = errors.New("the Host header must be localhost or an IP address: set http.token_file to allow other names")
	errPath        = errors.New("unknown path: openapi.yaml lists the routes")
	errMethod      = errors.New("method not allowed: see the Allow header")
	errTooLarge    = errors.New("the body is larger than 1 MiB: send fewer positions, or use another filter")
	errContentType = errors.New("the body must be JSON, sent with Content-Type: application/json")
	errSlow        = errors.New("the request timed out: narrow it to a shorter time range or one topic")
)

// codes are what a program may rely on. The first that fits counts, so what is known
// exactly stands above what is known roughly.
var codes = []struct {
	code   string
	status int
	err    error
}{
	{"token", http.StatusUnauthorized, errToken},
	{"no_token", http.StatusForbidden, errNoToken},
	{"host", http.StatusForbidden, errHost},
	{"path", http.StatusNotFound, errPath},
	{"method", http.StatusMethodNotAllowed, errMethod},
	{"too_large", http.StatusRequestEntityTooLarge, errTooLarge},
	{"content_type", http.StatusUnsupportedMediaType, errContentType},
	{"ambiguous", http.StatusBadRequest, deadletter.ErrAmbiguous},
	{"unknown", http.StatusNotFound, deadletter.ErrUnknown},
	{"running", http.StatusConflict, deadletter.ErrRunning},
	{"no_store", http.StatusNotImplemented, deadletter.ErrNoStore},
	{"unavailable", http.StatusServiceUnavailable, deadletter.ErrUnavailable},
	{"replaced", http.StatusConflict, deadletter.ErrReplaced},
	{"brokers", http.StatusServiceUnavailable, deadletter.ErrBrokers},
	{"brokers", http.StatusServiceUnavailable, deadletter.ErrStuck},
	{"brokers", http.StatusServiceUnavailable, deadletter.ErrInDoubt},
	{"slow", http.StatusServiceUnavailable, errSlow},
	{"slow", http.StatusServiceUnavailable, context.DeadlineExceeded},
	{"request", http.StatusBadRequest, deadletter.ErrRequest},
	{internal, http.StatusInternalServerError, nil},
}

// internal is the code of what nobody has foreseen.
const internal = "internal"

// problemOf makes an error fit for the wire, and gives its status.
func problemOf(err error) (*Problem, int) {
	p := &Problem{Code: internal, Message: err.Error()}
	status := http.StatusInternalServerError
	for _, c := range codes {
		if c.err != nil && errors.Is(err, c.err) {
			p.Code, status = c.code, c.status
			break
		}
	}
	// errors.Join puts each on a line of its own.
	if lines := strings.Split(p.Message, "\n"); len(lines) > 1 {
		p.Problems, p.Message = lines, strings.Join(lines, "; ")
	}
	return p, status
}

// mistake is an error in what was sent.
type mistake struct{ error }

func (m mistake) Is(target error) bool { return target == deadletter.ErrRequest }

func (m mistake) Unwrap() error { return m.error }
