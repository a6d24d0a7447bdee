package testkafka

import (
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

type seeds []string

func (s seeds) Addrs() []string { return s }

// A client must retry when its first connection is accepted and then closed, as the proxy of a killed broker does.
func TestClientRetriesIfItsFirstConnectionIsClosed(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var work sync.WaitGroup
	defer work.Wait()
	defer func() { require.NoError(t, listener.Close()) }()
	work.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Read(make([]byte, 4096)) // Read first: closing with unread data sends a reset, not an EOF.
			_ = conn.Close()
		}
	})
	e := append(seeds{listener.Addr().String()}, Fake(t).Addrs()...)
	for range 16 { // A client may begin with any seed.
		_, err := Admin(t, e).ListTopics(t.Context())
		require.NoError(t, err)
	}
}
