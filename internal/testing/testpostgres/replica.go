package testpostgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// Replica starts a read-only standby from a base backup of the server. It receives no later writes, and ends with the test.
func (s *Server) Replica(t testing.TB) *Server {
	t.Helper()
	dir, err := testproc.NewWorkdir(dirPrefix)
	require.NoError(t, err)
	r := &Server{programs: s.programs, owner: s.owner, dir: dir}
	t.Cleanup(func() { require.NoError(t, dir.Remove()) })
	require.NoError(t, r.owner.give(dir.Path))
	output, err := r.command("pg_basebackup", "-d", s.URL(), "-D", r.data(), "--checkpoint=fast", "--no-sync").CombinedOutput()
	require.NoError(t, err, "%s", output)
	signal := filepath.Join(r.data(), "standby.signal")
	require.NoError(t, os.WriteFile(signal, nil, 0o600))
	require.NoError(t, r.owner.give(signal))
	require.NoError(t, r.Start())
	t.Cleanup(func() { require.NoError(t, r.Stop()) })
	return r
}

// Promote makes a standby accept writes.
func (s *Server) Promote(t testing.TB) {
	t.Helper()
	s.Exec(t, "select pg_promote()")
}

// Exec runs statements as the superuser.
func (s *Server) Exec(t testing.TB, statements string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), s.URL())
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }() // The statements' result is already known.
	_, err = conn.Exec(t.Context(), statements)
	require.NoError(t, err)
}
