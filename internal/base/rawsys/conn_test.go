package rawsys

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

func socketPair(t *testing.T) (client, server *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer l.Close()
	client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	require.NoError(t, err)
	server, err = l.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client, server
}

func TestWritesLargerThanTheSocketBufferArriveWhole(t *testing.T) {
	want := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	for _, size := range []int{999, 100_001, len(want)} {
		client, server := socketPair(t)
		require.NoError(t, client.SetWriteBuffer(16<<10))
		var writer errgroup.Group
		writer.Go(func() error {
			defer client.Close()
			for part := range slices.Chunk(want, size) {
				if _, err := Conn(client).Write(part); err != nil {
					return err
				}
			}
			return nil
		})
		got, err := io.ReadAll(Conn(server))
		require.NoError(t, err)
		require.NoError(t, writer.Wait())
		require.True(t, bytes.Equal(want, got), "writes of %d bytes", size)
	}
}

// The producer decides by this count whether a failed request may have reached the broker.
func TestTimedOutWriteCountsTheBytesSent(t *testing.T) {
	client, server := socketPair(t)
	c, part := Conn(client), make([]byte, 100_001)
	err := c.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	var sent, n int
	for ; err == nil; sent += n {
		n, err = c.Write(part)
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, c.Close())
	received, err := io.Copy(io.Discard, server)
	require.NoError(t, err)
	require.EqualValues(t, sent, received)
}

func TestReadReportsTimeoutResetAndClose(t *testing.T) {
	client, server := socketPair(t)
	c := Conn(client)
	read := func() error {
		n, err := c.Read(make([]byte, 1))
		require.Zero(t, n)
		return err
	}
	require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Millisecond)))
	require.True(t, os.IsTimeout(read()))

	require.NoError(t, c.SetReadDeadline(time.Time{}))
	require.NoError(t, server.SetLinger(0))
	require.NoError(t, server.Close())
	require.ErrorIs(t, read(), syscall.ECONNRESET)
	_, err := c.Write([]byte{1})
	require.ErrorIs(t, err, syscall.EPIPE)

	require.NoError(t, c.Close())
	require.ErrorIs(t, read(), net.ErrClosed)
}
