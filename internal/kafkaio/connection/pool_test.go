package connection

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/testing/testkafka"
)

func open(t *testing.T, o Options, class Class) *Handle {
	h := o.Open(class)
	t.Cleanup(h.Close)
	return h
}

// hold borrows a connection until the returned function is called.
func hold(t *testing.T, h *Handle, addr string) (release func()) {
	t.Helper()
	p, err := h.pool(addr)
	require.NoError(t, err)
	link, err := p.take(t.Context(), h.class, testkafka.Timeout)
	require.NoError(t, err)
	release = sync.OnceFunc(func() { p.put(link, h.class, nil) })
	t.Cleanup(release)
	return release
}

func ping(ctx context.Context, h *Handle, addr string, timeout time.Duration) error {
	return h.Do(ctx, addr, timeout, func(b *sarama.Broker) (any, error) { return b.GetMetadata(&sarama.MetadataRequest{Version: 3}) })
}

// isPing tells the request of ping from that for the cluster id.
func isPing(r kmsg.Request) bool { return r.GetVersion() == 3 }

func awaitConnections(t *testing.T, b *testkafka.FakeCluster, n int) {
	t.Helper()
	require.Eventually(t, func() bool { return b.Proxy(0).Connections() == n }, testkafka.Timeout, time.Millisecond)
}

func TestManyRequestsShareFewConnections(t *testing.T) {
	b := testkafka.Fake(t)
	h := open(t, Options{Brokers: b.Addrs()}, background)
	var requests errgroup.Group
	for range 100 {
		requests.Go(func() error { return ping(t.Context(), h, b.Addrs()[0], testkafka.Timeout) })
	}
	require.NoError(t, requests.Wait())
	require.LessOrEqual(t, b.Proxy(0).Accepted(), limits[background])
}

func TestNoClassQueuesBehindAnother(t *testing.T) {
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	o := Options{Brokers: b.Addrs()}.WithClient()
	for _, class := range []Class{background, ProgressReads, ProgressWrites, Delivery} {
		h := open(t, o, class)
		for range limits[class] {
			hold(t, h, addr)
		}
		require.ErrorContains(t, ping(t.Context(), h, addr, time.Millisecond), "no answer to earlier requests")
	}
}

func TestDeliveryDoesNotWaitForTheDialBackoffOfBackgroundWork(t *testing.T) {
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	o := Options{Brokers: b.Addrs()}.WithClient()
	p, err := open(t, o, background).pool(addr)
	require.NoError(t, err)
	p.backoff.err = syscall.ECONNREFUSED
	p.backoff.next = time.Now().Add(time.Hour)
	testkafka.RequireReturns(t, func() { err = ping(t.Context(), open(t, o, Delivery), addr, time.Hour) })
	require.NoError(t, err)
}

func TestThrottledConnectionIsNotLent(t *testing.T) {
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	proxy := b.Proxy(0)
	b.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		resp.ThrottleMillis = int32(time.Hour.Milliseconds())
		return resp, nil, isPing(r)
	})
	h := open(t, Options{Brokers: b.Addrs()}, background)
	var errs []error
	testkafka.RequireReturns(t, func() {
		for range limits[background] {
			errs = append(errs, ping(t.Context(), h, addr, testkafka.Timeout))
		}
	})
	require.NoError(t, errors.Join(errs...))
	ctx, cancel := context.WithTimeout(t.Context(), 2*growAfter[background])
	defer cancel()
	require.ErrorContains(t, ping(ctx, h, addr, time.Millisecond), "throttled")
	require.Equal(t, limits[background], proxy.Accepted(), "more connections would evade the quota")
}

func TestThrottleTimeIsFoundUnderEachOfSaramasNames(t *testing.T) {
	for _, response := range []any{
		&sarama.MetadataResponse{ThrottleTimeMs: 7},
		&sarama.FetchResponse{ThrottleTime: 7 * time.Millisecond},
		&sarama.ListGroupsResponse{ThrottleTime: 7},
	} {
		require.Equal(t, 7*time.Millisecond, throttleOf(response), "%T", response)
	}
	require.Zero(t, throttleOf(nil))
	require.Zero(t, throttleOf((*sarama.FetchResponse)(nil)))
}

func TestAbortedConnectionIsDiscarded(t *testing.T) {
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	h := open(t, Options{Brokers: b.Addrs()}, Delivery)
	ctx, cancel := context.WithCancel(t.Context())
	b.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if isPing(r) {
			cancel()
		}
		return nil, nil, isPing(r)
	})
	require.ErrorIs(t, ping(ctx, h, addr, testkafka.Timeout), context.Canceled)
	awaitConnections(t, b, 0)
	require.NoError(t, ping(t.Context(), h, addr, testkafka.Timeout))
}

func TestConnectionThatTheBrokerHasClosedIsNotLent(t *testing.T) {
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	h := open(t, Options{Brokers: b.Addrs()}, Delivery)
	require.NoError(t, ping(t.Context(), h, addr, testkafka.Timeout))
	p, err := h.pool(addr)
	require.NoError(t, err)
	b.Proxy(0).Drop()
	require.Eventually(t, p.idle[0].PeerClosed, testkafka.Timeout, time.Millisecond)
	require.NoError(t, ping(t.Context(), h, addr, testkafka.Timeout))
}

func TestConnectionsCloseWhenUnusedAndWithTheLastHandle(t *testing.T) {
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	o := Options{Brokers: b.Addrs(), MetadataRefresh: time.Millisecond}.WithClient()
	first, second := open(t, o, Delivery), open(t, o, Delivery)
	releaseFirst, releaseSecond := hold(t, first, addr), hold(t, second, addr)
	releaseFirst()
	releaseSecond()
	p, err := first.pool(addr)
	require.NoError(t, err)
	o.Client.mu.Lock()
	p.idle[0].since = p.idle[0].since.Add(-IdleLimit)
	o.Client.mu.Unlock()
	awaitConnections(t, b, 1)

	first.Close()
	require.ErrorIs(t, ping(t.Context(), first, addr, testkafka.Timeout), context.Canceled)
	require.NoError(t, ping(t.Context(), second, addr, testkafka.Timeout))
	require.Equal(t, 2, b.Proxy(0).Accepted())
	second.Close()
	awaitConnections(t, b, 0)
}

// Apache Kafka accepts a connection above the limit, and closes it at once.
func TestConnectionLimitIsNamedAndOpenConnectionsStillServe(t *testing.T) {
	b := testkafka.Start(t, testkafka.WithProperty("max.connections.per.ip.overrides", "127.0.0.2:1"))
	addr := b.Addrs()[0]
	h := open(t, Options{Brokers: b.Addrs(), Dialer: &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}}, Delivery)
	release := hold(t, h, addr)

	err := h.NewLink(h.Config, addr).Open(0)
	require.ErrorContains(t, err, "raise its max.connections.per.ip")
	require.NotContains(t, err.Error(), "TLS")

	p, err := h.pool(addr)
	require.NoError(t, err)
	result := make(chan error, 1)
	go func() { result <- ping(t.Context(), h, addr, testkafka.Timeout) }()
	require.Eventually(t, func() bool {
		h.client.mu.Lock()
		defer h.client.mu.Unlock()
		return p.dialErr != nil
	}, testkafka.Timeout, time.Millisecond)
	release()
	require.NoError(t, <-result)
}
