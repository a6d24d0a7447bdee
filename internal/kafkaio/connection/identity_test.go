package connection

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
)

func TestLearnedBrokersComeBeforeTheBootstrapAddress(t *testing.T) {
	own := testkafka.Fake(t)
	alias := testkafka.NewProxy(t, own.Addrs()[0])
	o := Options{Brokers: []string{alias.Addr()}}.WithClient()
	h := open(t, o, Delivery)
	_, err := h.Cluster(t.Context())
	require.NoError(t, err)

	want := []string{own.Addrs()[0], alias.Addr()}
	require.Equal(t, want, h.candidates())
	h.Close()
	require.Equal(t, want, open(t, o, Delivery).candidates(), "a component that starts later")
}

func TestNoConnectionLeadsToAnotherCluster(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, other testkafka.Broker) {
		own := testkafka.Fake(t, kfake.ClusterID("own"))
		addr := own.Addrs()[0]
		o := Options{Brokers: own.Addrs()}.WithClient()
		first := open(t, o, Delivery)
		require.NoError(t, ping(t.Context(), first, addr, testkafka.Timeout))
		first.Close() // A command closes its handles between its steps.

		undo := own.Proxy(0).Redirect(other.Addrs()[0])
		h := open(t, o, background)
		_, askErr := h.Cluster(t.Context())
		_, coordinatorErr := (&Coordinator{Handle: h, Own: h.Config, addr: addr}).Connect(t.Context())
		_, connErr := h.NewConn(h.Config, addr).Bounds(t.Context(), TopicPartition{Topic: "a"})
		for _, err := range []error{askErr, coordinatorErr, connErr, h.NewLink(h.Config, addr).Open(0)} {
			require.ErrorContains(t, err, `but this process to cluster "own"`)
			require.True(t, IsTransport(err), "callers must not take it for the brokers' answer")
		}
		require.Len(t, o.Client.OtherClusters(time.Now()), 1)
		require.Empty(t, o.Client.OtherClusters(time.Now().Add(otherClusterFor)))

		undo()
		require.NoError(t, ping(t.Context(), h, addr, testkafka.Timeout))
		require.True(t, o.Client.identity.ownAnswered.Load())
	})
}

func TestBrokerWithoutAClusterIDIsAccepted(t *testing.T) {
	i := newIdentity()
	for _, id := range []string{"", "own", "", "own"} {
		require.NoError(t, i.check("a:1", id, time.Now()))
	}
	require.Error(t, i.check("a:1", "other", time.Now()))
}

func TestClusterIsReplacedAfterAMinuteInWhichOnlyAnotherAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewClient(Options{})
		ctx, cancel := c.UntilReplaced(t.Context())
		defer cancel()
		otherAnswersFor := func(d time.Duration) {
			for range d / time.Second {
				require.Error(t, c.identity.check("alias:1", "other", time.Now()))
				wait.Sleep(t.Context(), time.Second)
			}
		}
		require.NoError(t, c.identity.check("alias:1", "own", time.Now()))

		otherAnswersFor(time.Minute)
		c.identity.ownAnswered.Store(true)
		otherAnswersFor(time.Minute)
		wait.Sleep(t.Context(), time.Hour) // No cluster answers.
		otherAnswersFor(time.Minute)
		require.NoError(t, ctx.Err())

		otherAnswersFor(time.Second)
		require.ErrorIs(t, context.Cause(ctx), ErrClusterReplaced)
		require.Regexp(t, `alias:1.*"other".*"own"`, context.Cause(ctx))
	})
}

func TestThrottleTimeBeforeTheClusterCheckCountsTowardsNoTimeout(t *testing.T) {
	if testing.Short() {
		t.Skip("throttles for longer than the timeout")
	}
	t.Parallel()
	const timeout = 3 * time.Second
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	b.Proxy(0).Play(&testkafka.Service{ThrottleTime: timeout + time.Second})
	h := open(t, Options{Brokers: b.Addrs()}, Delivery)
	ctx, cancel := wait.WithTimeout(t.Context(), timeout)
	defer cancel()

	require.NoError(t, h.Borrow(ctx, addr, timeout, func(context.Context, *Conn) error { return nil }))
	conn := h.NewConn(h.Config, addr)
	defer conn.Close()
	require.NoError(t, conn.open(ctx))
}
