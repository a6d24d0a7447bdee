package api

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
)

// Base is the path prefix of the dead-letter API.
const Base = "/v1/dead-letters"

// Options configure a Server.
type Options struct {
	// Admits reports whether a request has the configured bearer token. If Admits is nil, the API is read-only and
	// open to all.
	Admits func(*http.Request) bool
	// Encode writes a response as JSON. It should escape control characters from records, so that the output
	// is safe in a terminal. Nil: encoding/json, which escapes only some.
	Encode func(io.Writer, any) error
	// Now is the clock for relative times such as "1h"; nil: time.Now.
	Now func() time.Time
	// Timeout limits each of three steps separately: reading a request's body, computing the answer, and writing the
	// response. The default is 30 s.
	Timeout time.Duration
	// Ingest reports whether the store has all dead letters. It is called for every request, so it should
	// cache. Nil: no response has a WarningHeader.
	Ingest func(context.Context) deadletter.IngestStatus
	// StoreID identifies the incident store in the StoreHeader. Empty: no response has that header.
	StoreID string
}

func (o *Options) setDefaults() {
	if o.Encode == nil {
		o.Encode = func(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }
	}
	if o.Now == nil {
		o.Now = wall.Now
	}
	o.Timeout = cmp.Or(o.Timeout, 30*time.Second)
}

//go:embed openapi.yaml
var description []byte

// OpenAPI returns openapi.yaml, which also describes /v1/pending and /v1/targets.
func OpenAPI() []byte { return bytes.Clone(description) }

// Server serves a deadletter.Operations over HTTP, below Base.
type Server struct {
	ops     *dlqops.Operations
	options Options
	handler *httpapi.Handler
}

// New returns an HTTP server for the given operations. The caller must close the operations after closing the server.
func New(ops deadletter.Operations, o Options, log *zap.Logger) *Server {
	o.setDefaults()
	s := &Server{ops: dlqops.New(ops, log), options: o}
	s.handler = httpapi.New(s.checkStore(s.routes()), httpapi.Options{
		Base: Base, Admits: o.Admits, Encode: o.Encode, Headers: s.headers,
		ClientTimeout: o.Timeout, Codes: codes, ErrSlow: errSlow, Log: log.Named("dead-letters"),
	})
	return s
}

// Close stops the running replays gracefully, and waits for them until ctx ends. Later replays are refused.
func (s *Server) Close(ctx context.Context) error { return s.ops.StopAll(ctx) }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }
