package produce

import (
	"bytes"
	"encoding/binary"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// wire is a dialer that records the size of the largest request, including its length prefix.
type wire struct {
	mu      sync.Mutex
	largest int
}

func (w *wire) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &measuredConn{Conn: conn, wire: w}, nil
}

type measuredConn struct {
	net.Conn
	wire *wire
	left int // unwritten bytes of the current request
}

func (c *measuredConn) Write(b []byte) (int, error) {
	if c.left == 0 {
		c.left = 4 + int(binary.BigEndian.Uint32(b))
		c.wire.mu.Lock()
		c.wire.largest = max(c.wire.largest, c.left)
		c.wire.mu.Unlock()
	}
	c.left -= len(b)
	return c.Conn.Write(b)
}

func TestRequestsStayWithinSizeLimit(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const limit, n, size = minRequestLimit, 600, 1000
		for codec := range codecs {
			topic := testkafka.UniqueName(t) + "-" + codec
			b.CreateTopic(topic, 20, nil)
			w := new(wire)
			p, acks := testProducer(t, b, func(o *Options) {
				o.Dialer, o.MaxRequestBytes, o.Compression, o.ClientID = w, limit, codec, strings.Repeat("c", 200)
			})
			noise := incompressible(n * size)
			records := make([]delay.Outgoing, n)
			for i := range records {
				// Half of the records share a key and fill large batches; the others have distinct keys and make many small
				// batches.
				records[i] = outgoing(topic, strconv.Itoa(i%2*i), i)
				records[i].Headers = []delay.Header{{Key: []byte("noise"), Value: noise[i*size:][:size]}}
			}
			p.Produce(topic, records)
			require.Equal(t, map[kafkaio.Class]int{0: n}, classes(acks.wait(t, n)), codec)
			require.Zero(t, counter(t, p.loop.metrics.splits), codec)
			require.NoError(t, closeProducer(t, p, testkafka.Timeout))
			require.LessOrEqual(t, w.largest, limit, codec)
			require.Greater(t, w.largest, limit/2, codec)
			requireOnce(t, testkafka.ReadExactly(t, b, topic, n), n)
		}
	})
}

func TestOnlyRecordLargerThanMaxRequestSizeFails(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const limit = 100_000
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		records := []delay.Outgoing{
			{Value: []byte("before")},
			{Value: incompressible(limit)},
			{Value: incompressible(limit - 500)},
			{Value: bytes.Repeat([]byte("line "), limit)},
			{Value: []byte("after")},
		}
		w := new(wire)
		acks := produceAll(t, b, topic, records, func(o *Options) { o.Dialer, o.MaxRequestBytes = w, limit })
		require.Equal(t, map[kafkaio.Class]int{0: 4, kafkaio.TooLarge: 1}, classes(acks))
		require.ErrorContains(t, acks[1].Err, "exceeds forward.max_request_size (100000)")
		require.False(t, acks[1].Uncertain)
		requireSameBytes(t, append(records[:1:1], records[2:]...), testkafka.ReadExactly(t, b, topic, 4))
		require.LessOrEqual(t, w.largest, limit)
	})
}

func TestProduceRequestCarriesConfiguredTimeout(t *testing.T) {
	t.Parallel()
	c := testkafka.Fake(t)
	c.CreateTopic("a", 1, nil)
	var got atomic.Int32
	c.ControlKey(produceKey, func(r kmsg.Request) (kmsg.Response, error, bool) {
		got.Store(r.(*kmsg.ProduceRequest).TimeoutMillis)
		return nil, nil, false
	})
	produceAll(t, c, "a", make([]delay.Outgoing, 1), func(o *Options) { o.RequestTimeout, o.ProduceTimeout = 0, 45*time.Second })
	require.EqualValues(t, 45_000, got.Load())
}

func TestProducerFindsNewLeaderBeforeRequestTimesOut(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a response to be overdue")
	}
	t.Parallel()
	c := testkafka.Fake(t, kfake.NumBrokers(2))
	c.CreateTopic("a", 1, nil)
	arrived, gate := make(chan struct{}), make(chan struct{})
	defer close(gate)
	var first atomic.Bool
	c.ControlKey(produceKey, func(kmsg.Request) (kmsg.Response, error, bool) {
		if first.CompareAndSwap(false, true) {
			close(arrived)
			c.SleepControl(func() { <-gate })
		}
		return nil, nil, false
	})
	p, acks := testProducer(t, c, func(o *Options) { o.RequestTimeout, o.MetadataRefresh = time.Hour, time.Hour })
	produceNumbered(p, "a", 0, 1, 1)
	<-arrived
	testkafka.MoveLeader(t, c, "a")
	require.Equal(t, map[kafkaio.Class]int{0: 1}, classes(acks.wait(t, 1)))
}
