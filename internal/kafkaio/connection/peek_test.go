package connection

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func TestSocketClosedByBrokerIsDetected(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	other, err := listener.Accept()
	require.NoError(t, err)
	require.False(t, peerClosed(conn))

	// sarama leaves an expired read deadline on an idle connection.
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(-time.Second)))
	require.False(t, peerClosed(conn))
	require.NoError(t, conn.SetReadDeadline(time.Time{}))

	_, err = other.Write([]byte("x"))
	require.NoError(t, err)
	_, err = conn.Read(make([]byte, 1))
	require.NoError(t, err)
	require.False(t, peerClosed(conn))

	require.NoError(t, other.Close())
	require.Eventually(t, func() bool { return peerClosed(conn) }, testkafka.Timeout, time.Millisecond)
	require.NoError(t, conn.Close())
	require.True(t, peerClosed(conn))
	require.False(t, peerClosed(fakeConn{}), "of what is no socket nothing is known")
}

type fakeConn struct{ net.Conn }
