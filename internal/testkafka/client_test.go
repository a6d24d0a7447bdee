package testkafka

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/port"
)

type seeds []string

func (s seeds) Addrs() []string { return s }

// The proxy of a killed node accepts a connection and closes it.
func TestClientPassesOverTheProxyOfADeadNode(t *testing.T) {
	t.Parallel()
	dead, err := port.Free()
	require.NoError(t, err)
	e := append(seeds{NewProxy(t, dead).Addr()}, Fake(t).Addrs()...)
	for range 16 { // A client begins with any seed.
		_, err := Admin(t, e).ListTopics(t.Context())
		require.NoError(t, err)
	}
}
