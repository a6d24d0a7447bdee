package connection

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/testing/testkafka"
)

// The requests wait for new connections, for throttled ones and for each other.
func TestThrottleTimeDoesNotCountTowardsARequestsTimeout(t *testing.T) {
	if testing.Short() {
		t.Skip("throttles for longer than the request timeout")
	}
	t.Parallel()
	b := testkafka.Fake(t)
	addr := b.Addrs()[0]
	b.Proxy(0).Play(&testkafka.Service{ThrottleTime: LookupTimeout + time.Second})
	h := open(t, Options{Brokers: b.Addrs()}, background)
	var requests errgroup.Group
	for range 2 * limits[background] {
		requests.Go(func() error { return ping(t.Context(), h, addr, LookupTimeout) })
	}
	require.NoError(t, requests.Wait())
	require.LessOrEqual(t, b.Proxy(0).Accepted(), limits[background])
	require.Contains(t, h.client.Troubles(time.Now())[0].Detail, "request_percentage")
	require.Empty(t, h.client.Troubles(time.Now().Add(time.Minute)))
}

func FuzzVersionsThrottle(f *testing.F) {
	f.Add([]byte{}, uint8(0), int32(0))
	f.Add([]byte("\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\xff\x7f"), uint8(200), int32(1000))
	f.Add([]byte("login"), uint8(70), int32(math.MinInt32))
	f.Fuzz(func(t *testing.T, other []byte, keys uint8, millis int32) {
		require.GreaterOrEqual(t, versionsThrottle(other), time.Duration(0))
		resp := kmsg.ApiVersionsResponse{Version: 4, ApiKeys: make([]kmsg.ApiVersionsResponseApiKey, keys), ThrottleMillis: millis}
		received := append(resp.AppendTo(make([]byte, 8)), other...)
		require.Equal(t, time.Duration(max(millis, 0))*time.Millisecond, versionsThrottle(received))
	})
}
