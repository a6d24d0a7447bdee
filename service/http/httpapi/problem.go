package httpapi

import (
	"errors"
	"net/http"
	"slices"
	"strings"
)

// Problem is the body of every error response.
type Problem struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	// Problems lists the errors if there are several.
	Problems []string `json:"problems,omitempty"`
}

// The errors that all the JSON APIs can return.
var (
	ErrToken    = errors.New("the token is missing or wrong: send it as Authorization: Bearer TOKEN (see http.token_file)")
	ErrNoToken  = errors.New("the API is read-only because the server has no token: set http.token_file, and send the token as Authorization: Bearer TOKEN")
	ErrRequest  = errors.New("invalid request")
	ErrHost     = errors.New("the Host header must be localhost or an IP address: set http.token_file to allow other names")
	ErrViewer   = errors.New("a viewer may only read: use the token in http.token_file, or have your user or group added to access.operators")
	ErrNoRole   = errors.New("the user has no role")
	ErrOrigin   = errors.New("the request came from a page of another site: if it did not, make the proxy forward the Host header")
	ErrAttempts = errors.New("too many wrong tokens came from this address")

	errPath        = errors.New("unknown path: openapi.yaml lists the routes")
	errMethod      = errors.New("method not allowed: see the Allow header")
	errTooLarge    = errors.New("the body is larger than 1 MiB: send fewer positions, or use another filter")
	errContentType = errors.New("the body must be JSON, sent with Content-Type: application/json")
)

// Internal is the code of an unexpected error.
const Internal = "internal"

// Code maps an error to the name and the status that clients rely on.
type Code struct {
	Name   string
	Status int
	Err    error
}

// NewCode returns a Code. It is shorter than a struct literal with field names.
func NewCode(name string, status int, err error) Code { return Code{name, status, err} }

// Codes maps errors to API codes. The first entry that matches an error is used.
type Codes []Code

// NewCodes returns an API's own error codes together with the codes that all APIs share.
func NewCodes(own ...Code) Codes {
	return slices.Concat(Codes{
		{"token", http.StatusUnauthorized, ErrToken},
		{"no_token", http.StatusForbidden, ErrNoToken},
		{"read_only", http.StatusForbidden, ErrViewer},
		{"no_role", http.StatusForbidden, ErrNoRole},
		{"cross_origin", http.StatusForbidden, ErrOrigin},
		{"attempts", http.StatusTooManyRequests, ErrAttempts},
		{"host", http.StatusForbidden, ErrHost},
		{"path", http.StatusNotFound, errPath},
		{"method", http.StatusMethodNotAllowed, errMethod},
		{"too_large", http.StatusRequestEntityTooLarge, errTooLarge},
		{"content_type", http.StatusUnsupportedMediaType, errContentType},
	}, own, Codes{
		{"request", http.StatusBadRequest, ErrRequest},
		{Internal, http.StatusInternalServerError, nil},
	})
}

// Problem returns the body and the status for an error.
func (codes Codes) Problem(err error) (*Problem, int) {
	p := &Problem{Code: Internal, Message: err.Error()}
	status := http.StatusInternalServerError
	for _, c := range codes {
		if c.Err != nil && errors.Is(err, c.Err) {
			p.Code = c.Name
			status = c.Status
			break
		}
	}
	// errors.Join puts each error on its own line.
	if lines := strings.Split(p.Message, "\n"); len(lines) > 1 {
		p.Problems = lines
		p.Message = strings.Join(lines, "; ")
	}
	return p, status
}

// Mark returns an error that has the text of err, and for which errors.Is matches both err and kind. It returns nil if err is
// nil.
func Mark(err, kind error) error {
	if err == nil {
		return nil
	}
	return marked{err, kind}
}

// Invalid marks an error as a bad request (HTTP 400). It returns nil for nil.
func Invalid(err error) error { return Mark(err, ErrRequest) }

type marked struct {
	error
	kind error
}

func (m marked) Unwrap() []error { return []error{m.error, m.kind} }
