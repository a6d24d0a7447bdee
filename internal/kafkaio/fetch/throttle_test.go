package fetch

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// throttleFirstFetch returns a broker with three records in topic a. Like Kafka, it throttles with
// an empty response.
func throttleFirstFetch(t *testing.T, d time.Duration) *testkafka.FakeCluster {
	t.Helper()
	c := testkafka.Fake(t)
	c.CreateTopic("a", 1, nil)
	testkafka.WriteBatch(t, c, testkafka.Numbered("a", 0, 0, 3)...)
	var done atomic.Bool
	c.ControlKey(fetchKey, func(r kmsg.Request) (kmsg.Response, error, bool) {
		resp := r.ResponseKind().(*kmsg.FetchResponse)
		resp.ThrottleMillis = int32(d.Milliseconds())
		return resp, nil, !done.Swap(true)
	})
	return c
}

func TestThrottledFetchIsNotReportedAsError(t *testing.T) {
	if testing.Short() {
		t.Skip("throttles for longer than a broker may be silent")
	}
	t.Parallel()
	f := startFetcher(t, throttleFirstFetch(t, unresponsiveAfter+2*time.Second))
	require.Equal(t, []int64{0, 1, 2}, offsetsOf(readN(t, f.Open("a", 0, 0), 3)))
	require.Len(t, f.Troubles(), 1)
	require.Contains(t, f.Troubles()[0].Detail, "raise consumer_byte_rate")
}

func TestSingleRecordReadWaitsOutThrottle(t *testing.T) {
	t.Parallel()
	c := throttleFirstFetch(t, 10*time.Millisecond)
	conn := Connect(t, c.Addrs()[0])
	rec, err := conn.RecordAt(t.Context(), "a", 0, 1, connection.DefaultMaxDecompressedBatch)
	require.NoError(t, err)
	require.EqualValues(t, 1, rec.Offset)
}

func TestSingleRecordIsReadWhileOtherRequestsKeepExceedingTheirQuota(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a", 1, nil)
	testkafka.WriteBatch(t, b, testkafka.Numbered("a", 0, 0, 3)...)
	h := connection.Options{Brokers: b.Addrs()}.Open(connection.ProgressReads)
	defer h.Close()
	b.Proxy(0).Play(&testkafka.Service{RefusesFetchesOf: h.Config.ClientID})
	require.NoError(t, h.Borrow(t.Context(), b.Addrs()[0], testkafka.Timeout, func(ctx context.Context, c *connection.Conn) error {
		_, err := Conn{c}.RecordAt(ctx, "a", 0, 1, connection.DefaultMaxDecompressedBatch)
		return err
	}))
}

// Kafka caps the throttle time of request_percentage, so a client that waits only that long can exceed the quota for ever.
func TestFetcherPausesUntilItIsWithinItsQuota(t *testing.T) {
	t.Parallel()
	const window = 300 * time.Millisecond
	b := testkafka.Fake(t)
	b.CreateTopic("a", 1, nil)
	testkafka.WriteBatch(t, b, testkafka.Numbered("a", 0, 0, 3)...)
	var last time.Time
	b.ControlKey(fetchKey, func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		exceeded := last.IsZero() || time.Since(last) < window
		last = time.Now()
		return &kmsg.FetchResponse{Version: r.GetVersion(), ThrottleMillis: 10}, nil, exceeded
	})
	require.Equal(t, []int64{0, 1, 2}, offsetsOf(readN(t, startFetcher(t, b).Open("a", 0, 0), 3)))
}
