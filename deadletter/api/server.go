package api

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/deadletter"
)

// Base is the path that all others are below.
const Base = "/v1/dead-letters"

// Options are what the process hands in.
type Options struct {
	// Admits says whether a request has the token of the process. It is nil where none is
	// configured: then everybody may look, and nobody may change anything.
	Admits func(*http.Request) bool
	// Encode writes JSON that is fit for a terminal, whatever is in the records; nil: as the
	// standard library does, which is not.
	Encode func(io.Writer, any) error
	// Now is the clock that "1h" is before; nil: the system's.
	Now func() time.Time
	// Timeout is how long a question may take the desk, and how long a client may take to
	// send its body and to read its answer; 0: 30 s each.
	Timeout time.Duration
}

func (o *Options) complete() {
	if o.Encode == nil {
		o.Encode = func(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Timeout == 0 {
		o.Timeout = 30 * time.Second
	}
}

// most is how large a body may be, in bytes: some 30,000 positions.
const most = 1 << 20

//go:embed openapi.yaml
var description []byte

// Server answers everything below Base for a desk.
type Server struct {
	desk    deadletter.Desk
	options Options
	log     *zap.Logger
	paths   *http.ServeMux
	replays replays
}

// New makes a server. The desk stays its owner's, who closes it after the server.
func New(desk deadletter.Desk, o Options, log *zap.Logger) *Server {
	o.complete()
	s := &Server{desk: desk, options: o, log: log.Named("dead-letters"), paths: http.NewServeMux()}
	s.replays.desk = desk
	methods := map[string][]route{}
	for _, r := range s.routes() {
		methods[r.path] = append(methods[r.path], r)
	}
	for path, routes := range methods {
		s.paths.HandleFunc(Base+path, func(w http.ResponseWriter, r *http.Request) { s.choose(w, r, routes) })
	}
	s.paths.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { s.refuse(w, errPath) })
	return s
}

// Close stops the replays that run, clean, and waits for them until ctx ends. What comes
// afterwards is refused.
func (s *Server) Close(ctx context.Context) error { return s.replays.close(ctx) }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Cache-Control", "no-store") // what is in it may be of concern to few
	header.Set("X-Content-Type-Options", "nosniff")
	switch {
	case s.options.Admits == nil && !honest(r):
		s.refuse(w, errHost)
	case s.options.Admits != nil && !s.options.Admits(r):
		header.Set("WWW-Authenticate", "Bearer")
		s.refuse(w, errToken)
	case !plain(r.URL.Path):
		s.refuse(w, errPath)
	default:
		s.paths.ServeHTTP(w, r)
	}
}

// honest refuses what a page in a browser gets by pointing a name of its own at this
// machine: what listens on the loopback interface alone is asked for by name by nobody else.
func honest(r *http.Request) bool {
	at, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if at == nil || !at.IP.IsLoopback() {
		return true
	}
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.EqualFold(host, "localhost") || net.ParseIP(strings.Trim(host, "[]")) != nil
}

// choose finds the route with the method of a request.
func (s *Server) choose(w http.ResponseWriter, r *http.Request, routes []route) {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	i := slices.IndexFunc(routes, func(r route) bool { return r.method == method })
	if i < 0 {
		for _, r := range routes {
			w.Header().Add("Allow", r.method)
		}
		s.refuse(w, errMethod)
		return
	}
	if err := s.admit(w, r, &routes[i]); err != nil {
		s.refuse(w, err)
		return
	}
	ctx := r.Context()
	if !routes[i].patient {
		var done context.CancelFunc
		ctx, done = context.WithTimeout(ctx, s.options.Timeout)
		defer done()
	}
	answer, err := routes[i].answer(r.WithContext(ctx))
	switch {
	case err == nil:
		s.write(w, routes[i].status(), answer)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		s.refuse(w, errSlow) // whatever the store makes of it
	case ctx.Err() != nil: // nobody is there any more
	default:
		s.refuse(w, err)
	}
}

// admit checks who may have a route, and reads the body.
func (s *Server) admit(w http.ResponseWriter, r *http.Request, route *route) error {
	if route.changes && s.options.Admits == nil {
		return errNoToken
	}
	if route.method != http.MethodPost {
		return nil
	}
	// A form, which a page may send anywhere, cannot have this type.
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return errContentType
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(s.options.Timeout)) // not all writers can
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, most))
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return errTooLarge
	case err != nil:
		return mistake{err}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return nil
}

// refuse writes an error.
func (s *Server) refuse(w http.ResponseWriter, err error) {
	p, status := problemOf(err)
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "5")
	}
	if p.Code == internal {
		s.log.Error("request failed with an internal error", zap.Error(err))
	}
	s.write(w, status, p)
}

// write sends an answer that is whole in memory, so nobody who reads slowly holds up the
// desk, and whoever reads too slowly is given up.
func (s *Server) write(w http.ResponseWriter, status int, answer any) {
	var body bytes.Buffer
	kind := "application/json"
	switch a := answer.(type) {
	case nil:
	case document:
		kind = "application/yaml"
		body.Write(a)
	default:
		if err := s.options.Encode(&body, a); err != nil {
			s.log.Error("cannot encode the response as JSON", zap.Error(err))
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
	}
	if answer != nil {
		w.Header().Set("Content-Type", kind)
		w.Header().Set("Content-Length", strconv.Itoa(body.Len()))
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(s.options.Timeout)) // not all writers can
	w.WriteHeader(status)
	_, _ = w.Write(body.Bytes()) // the client is gone: nothing to be done
}
