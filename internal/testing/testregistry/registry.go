// Package testregistry runs a Schema Registry in the test's process. Confluent's serializers can register schemas in it.
package testregistry

import (
	"encoding/binary"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// Registry is a fake Schema Registry on a local port. It is also an http.Handler, so that a test can serve it behind TLS or
// authentication.
type Registry struct {
	URL string

	fake     *srfake.Registry
	routes   *http.ServeMux
	requests atomic.Int64
	hung     atomic.Bool
	stopped  chan struct{}
}

// Start starts a registry that stops with the test.
func Start(t testing.TB) *Registry {
	r := &Registry{fake: srfake.NewRegistry(), routes: http.NewServeMux(), stopped: make(chan struct{})}
	r.routes.Handle("/", r.fake.Handler())
	r.routes.HandleFunc("POST /subjects/{subject}/versions", r.register)
	r.routes.HandleFunc("GET /schemas/types", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode([]string{"JSON", "PROTOBUF", "AVRO"})
	})
	server := httptest.NewServer(r)
	r.URL = server.URL
	t.Cleanup(func() {
		close(r.stopped)
		server.Close()
	})
	return r
}

func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.requests.Add(1)
	if !r.hung.Load() {
		r.routes.ServeHTTP(w, req)
		return
	}
	select {
	case <-req.Context().Done():
	case <-r.stopped:
	}
}

// register handles a request to register a schema, and answers with the whole schema. srfake's own handler returns only the id,
// but a serializer that names the schema in a record header needs its GUID.
func (r *Registry) register(w http.ResponseWriter, req *http.Request) {
	var s sr.Schema
	if err := json.NewDecoder(req.Body).Decode(&s); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	_, version, err := r.fake.RegisterSchema(req.PathValue("subject"), s)
	if err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	registered, _ := r.fake.GetSchema(req.PathValue("subject"), version)
	_ = json.NewEncoder(w).Encode(registered)
}

// Add registers a schema and returns its id.
func (r *Registry) Add(t testing.TB, subject string, s sr.Schema) int {
	t.Helper()
	id, _, err := r.fake.RegisterSchema(subject, s)
	require.NoError(t, err)
	return id
}

// Hang sets whether the registry leaves new requests unanswered.
func (r *Registry) Hang(on bool) { r.hung.Store(on) }

// Requests returns how many requests have arrived.
func (r *Registry) Requests() int { return int(r.requests.Load()) }

// Frame returns payload in Confluent's wire format: a zero byte, the 4-byte schema id, and the payload. A Protobuf payload must
// already start with its message indexes.
func Frame(id int, payload []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), payload...)
}
