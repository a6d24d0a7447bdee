package kafkaadmin

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// pairedDialer completes a connection to a broker other than the seed only once a second one has begun.
type pairedDialer struct {
	seed       string
	begun      atomic.Int32
	both, stop chan struct{}
}

func (d *pairedDialer) Dial(network, address string) (net.Conn, error) {
	if address != d.seed {
		if d.begun.Add(1) == 2 {
			close(d.both)
		}
		select {
		case <-d.both:
		case <-d.stop:
			return nil, net.ErrClosed
		}
	}
	return new(net.Dialer).DialContext(context.Background(), network, address)
}

func TestClusterDialsBrokersConcurrently(t *testing.T) {
	t.Parallel()
	seed := testkafka.Fake(t, kfake.NumBrokers(3)).Addrs()[0]
	d := &pairedDialer{seed: seed, both: make(chan struct{}), stop: make(chan struct{})}
	ctx, cancel := context.WithTimeout(t.Context(), testkafka.Timeout)
	defer cancel()
	context.AfterFunc(ctx, func() { close(d.stop) })
	admin, err := New(connection.Options{Brokers: []string{seed}, Dialer: d})
	require.NoError(t, err)
	defer admin.Close()

	info, err := admin.Cluster(ctx)
	require.NoError(t, err)
	require.Len(t, info.Brokers, 3)
	for i, b := range info.Brokers {
		require.EqualValues(t, i, b.ID)
		require.NoError(t, b.Err)
	}
}
