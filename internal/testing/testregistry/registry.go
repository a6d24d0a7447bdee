// Package testregistry runs a Schema Registry in the test's process. Confluent's serializers can register schemas in it.
package testregistry

import (
	"encoding/binary"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// Registry is a registry on a local port. It is also a handler, for tests that put TLS or authentication before it.
type Registry struct {
	URL string

	fake     *srfake.Registry
	requests atomic.Int64
	hung     atomic.Bool
	stopped  chan struct{}
}

// Start starts a registry that stops with the test.
func Start(t testing.TB) *Registry {
	r := &Registry{fake: srfake.NewRegistry(), stopped: make(chan struct{})}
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
		r.fake.Handler().ServeHTTP(w, req)
		return
	}
	select {
	case <-req.Context().Done():
	case <-r.stopped:
	}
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

// Frame returns payload with the prefix that names schema id. A Protobuf payload must start with its message indexes.
func Frame(id int, payload []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), payload...)
}
