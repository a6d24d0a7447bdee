package connection

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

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
	l := NewLookup(o.Config("test"), o.Brokers)
	t.Cleanup(l.Close)
	var addr string
	var err error
	testkafka.RequireReturns(t, func() { addr, err = l.coordinator(t.Context(), sarama.CoordinatorGroup, "g") })
	require.NoError(t, err)
	require.Equal(t, healthy, addr)
}

func TestCloseInterruptsCoordinatorLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *Lookup
		o := Options{Brokers: []string{"silent:1"}, Dialer: testkafka.SilentPipe(func() { l.Close() })}
		l = NewLookup(o.Config("test"), o.Brokers)
		began := time.Now()
		_, err := l.coordinator(t.Context(), sarama.CoordinatorGroup, "g")
		require.ErrorIs(t, err, context.Canceled)
		require.Zero(t, time.Since(began))
	})
}
