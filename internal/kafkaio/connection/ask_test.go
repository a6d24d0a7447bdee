package connection

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/internal/testing/testkafka"
)

func TestCoordinatorLookupSkipsHungBrokers(t *testing.T) {
	b := testkafka.Fake(t)
	healthy := b.Addrs()[0]
	// Dials to the hung brokers never time out: they block until the healthy broker has been dialled.
	dialled, release := context.WithCancel(t.Context())
	o := Options{Brokers: []string{"silent:1", "silent:2", "refusing:1", healthy}}
	o.Dialer = testkafka.DialFunc(func(network, address string) (net.Conn, error) {
		switch address {
		case healthy:
			release()
			return net.Dial(network, address)
		case "silent:1", "silent:2":
			<-dialled.Done()
		}
		return nil, syscall.ECONNREFUSED
	})
	l := o.Open(Delivery)
	t.Cleanup(l.Close)
	var addr string
	var err error
	testkafka.RequireReturns(t, func() { addr, err = l.findCoordinator(t.Context(), coordinatorKey{name: "g"}) })
	require.NoError(t, err)
	require.Equal(t, healthy, addr)
}

func TestCloseInterruptsCoordinatorLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *Handle
		o := Options{Brokers: []string{"silent:1"}, Dialer: testkafka.SilentPipe(func() { go l.Close() })}
		l = o.Open(Delivery)
		began := time.Now()
		_, err := l.findCoordinator(t.Context(), coordinatorKey{name: "g"})
		require.ErrorIs(t, err, context.Canceled)
		require.Zero(t, time.Since(began))
	})
}

// asked returns the address of the broker that answers a handle's next request.
func asked(t *testing.T, h *Handle) string {
	t.Helper()
	addr, err := Ask(t.Context(), h, func(b *sarama.Broker, req *sarama.MetadataRequest) (string, error) {
		_, err := b.GetMetadata(req)
		return b.Addr(), err
	}, &sarama.MetadataRequest{Version: 1})
	require.NoError(t, err)
	return addr
}

func TestCoordinatorLookupAloneLearnsTheOtherBrokers(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(3))
	o := Options{Brokers: b.Addrs()[:1]}.WithClient()
	first := open(t, o, Delivery)
	_, err := first.findCoordinator(t.Context(), coordinatorKey{name: "g"})
	require.NoError(t, err)

	b.Proxy(0).Refuse()
	require.Contains(t, b.Addrs()[1:], asked(t, first))
	first.Close()
	require.Contains(t, b.Addrs()[1:], asked(t, open(t, o, Delivery)), "a component that starts later")
}

func TestBootstrapAddressIsResolvedAgainWhenAllBrokersHaveMoved(t *testing.T) {
	old, moved := testkafka.Fake(t, kfake.NumBrokers(2)), testkafka.Fake(t)
	var resolved atomic.Pointer[string]
	resolved.Store(&old.Addrs()[0])
	h := open(t, Options{Brokers: []string{"bootstrap:9092"}, Dialer: testkafka.DialFunc(func(network, address string) (net.Conn, error) {
		if address == "bootstrap:9092" {
			address = *resolved.Load()
		}
		return net.Dial(network, address)
	})}, Delivery)
	_, err := h.Cluster(t.Context())
	require.NoError(t, err)
	h.Rotate()
	require.Contains(t, old.Addrs(), asked(t, h))

	old.Proxy(0).Refuse()
	old.Proxy(1).Refuse()
	resolved.Store(&moved.Addrs()[0])
	m, err := h.Cluster(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[int32]string{0: moved.Addrs()[0]}, m.Brokers)
}

func TestIdleClientLearnsOfANewBroker(t *testing.T) {
	b := testkafka.Fake(t)
	h := open(t, Options{Brokers: b.Addrs(), MetadataRefresh: 10 * time.Millisecond}, Delivery)
	_, err := h.Cluster(t.Context())
	require.NoError(t, err)
	_, _, err = b.AddNode(-1, 0)
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(h.candidates()) == 2 }, testkafka.Timeout, 5*time.Millisecond)
}

// Each lookup of a missing topic switches to another broker, and producers can name any number of missing topics.
func TestSwitchingBrokersReusesConnectionsAndLeavesOtherHandles(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	o := Options{Brokers: b.Addrs()[:1]}.WithClient()
	switching, steady := open(t, o, Delivery), open(t, o, Delivery)
	_, err := steady.Cluster(t.Context())
	require.NoError(t, err)
	last := asked(t, switching)
	for range 20 {
		switching.Rotate()
		next := asked(t, switching)
		require.NotEqual(t, last, next)
		require.Equal(t, b.Addrs()[0], asked(t, steady))
		last = next
	}
	require.Equal(t, 2, b.Proxy(0).Accepted()+b.Proxy(1).Accepted())
}

func TestAskDoesNotWaitForAFrozenBroker(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	h := open(t, Options{Brokers: b.Addrs()[:1], ConnectTimeout: time.Hour}, Delivery)
	_, err := h.Cluster(t.Context())
	require.NoError(t, err)
	b.Freeze(0)
	testkafka.RequireReturns(t, func() { _, err = h.Cluster(t.Context()) })
	require.NoError(t, err)
}
