package testpostgres

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"delay-scheduler/internal/testing/testkafka"
)

const (
	// EnvURL names the variable with the URL of a PostgreSQL server to use. Its user must be allowed to create schemas.
	EnvURL = "TEST_POSTGRES_URL"
	// EnvRequired names a variable that, if set to "required", makes tests fail instead of skip when there is no server.
	EnvRequired = "TEST_POSTGRES"
)

var shared struct {
	sync.Mutex // protects the fields below; held during the start, so that other tests wait
	server     *Server
	err        error
}

// schemas counts this process's schemas, to give each a unique name.
var schemas atomic.Int64

// Need returns a PostgreSQL URL with a schema for this test alone, which is dropped at the test's end. Without
// a server it skips the test and lists it in the run's report of skipped tests.
func Need(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("needs PostgreSQL: run make test-integration")
	}
	base := os.Getenv(EnvURL)
	if base == "" {
		server, err := startShared()
		if err != nil {
			missing(t, err)
		}
		base = server.URL()
	}
	schema := fmt.Sprintf("test_%d_%d", os.Getpid(), schemas.Add(1))
	t.Cleanup(func() {
		if err := dropSchema(base, schema); err != nil {
			t.Log(err)
		}
	})
	return WithSchema(t, base, schema)
}

// WithSchema returns the PostgreSQL URL in base, with its search_path set to schema.
func WithSchema(t testing.TB, base, schema string) string {
	t.Helper()
	u, err := url.Parse(base)
	if err != nil {
		t.Fatalf("%s is not an address", EnvURL)
	}
	query := u.Query()
	query.Set("search_path", schema)
	u.RawQuery = query.Encode()
	return u.String()
}

func startShared() (*Server, error) {
	shared.Lock()
	defer shared.Unlock()
	if shared.server == nil && shared.err == nil {
		shared.server, shared.err = Launch()
	}
	return shared.server, shared.err
}

// Close ends the shared server. TestMain calls it when all tests are over.
func Close() error {
	shared.Lock()
	defer shared.Unlock()
	if shared.server == nil {
		return nil
	}
	server := shared.server
	shared.server = nil
	return server.Close()
}

func dropSchema(base, schema string) error {
	ctx := context.Background() // The test's context has ended.
	conn, err := pgx.Connect(ctx, base)
	if err != nil {
		return fmt.Errorf("drop the schema of a test: %w", err)
	}
	defer func() { _ = conn.Close(ctx) }() // The statement's result is already known.
	if _, err := conn.Exec(ctx, "drop schema if exists "+pgx.Identifier{schema}.Sanitize()+" cascade"); err != nil {
		return fmt.Errorf("drop the schema of a test: %w", err)
	}
	return nil
}

// missing skips a test that has no server, and lists it in the run's report of skipped tests. With
// TEST_POSTGRES=required it fails the test.
func missing(t testing.TB, why error) {
	t.Helper()
	if os.Getenv(EnvRequired) == "required" {
		t.Fatal(why)
	}
	testkafka.Unproven(t, why.Error())
}

// Own starts a PostgreSQL server for this test alone, so the test may change database roles. If no server can
// be started, the test is skipped.
func Own(t testing.TB) *Server {
	t.Helper()
	if testing.Short() {
		t.Skip("needs PostgreSQL: run make test-integration")
	}
	server, err := Launch()
	if err != nil {
		missing(t, err)
	}
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	return server
}
