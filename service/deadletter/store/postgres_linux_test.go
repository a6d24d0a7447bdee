package store

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

// A transaction is not idle while the server waits for the rest of a statement.
func TestWriterThatDiesInsideStatementLosesWriteLock(t *testing.T) {
	t.Parallel() // It waits for 30 s.
	d := testDB{testpostgres.Own(t).URL(), &clock{start}}
	dying, other := d.open(t), d.open(t)
	var conn net.Conn
	dying.db.SetMaxIdleConns(0)
	dying.engine.(*postgres).pool.address().config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		opened, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, addr)
		conn = opened
		return opened, err
	}
	pages := []deadletter.Page{pageOf(t, other, died("orders-dlq", 1))}
	err := dying.write(t.Context(), "store incidents", func(*txn) error {
		defer conn.Close()
		client := pgproto3.NewFrontend(conn, conn)
		client.Send(&pgproto3.Parse{Query: "select 1"})
		client.Send(&pgproto3.Flush{})
		require.NoError(t, client.Flush())
		_, err := client.Receive()
		require.NoError(t, err)
		dropIncomingPackets(t, conn.(*net.TCPConn))
		require.Eventually(t, func() bool {
			_, err := other.Add(t.Context(), pages)
			return err == nil
		}, 2*time.Minute, 10*time.Millisecond)
		return nil
	})
	require.ErrorIs(t, err, deadletter.ErrUnavailable)
}

// dropIncomingPackets makes a socket acknowledge nothing, as if its machine had died.
func dropIncomingPackets(t *testing.T, conn *net.TCPConn) {
	raw, err := conn.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) {
		//nolint:staticcheck // Its replacement is outside the standard library.
		require.NoError(t, syscall.AttachLsf(int(fd), []syscall.SockFilter{{Code: syscall.BPF_RET | syscall.BPF_K}}))
	}))
}
