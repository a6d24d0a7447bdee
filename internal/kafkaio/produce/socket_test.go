package produce

import (
	"bytes"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

func TestBlockedWriteKeepsItsBytesWhileOthersEncode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, broker := net.Pipe()
		s := &socket{Conn: client, writeTimeout: time.Minute, parts: oneBatch(100, 200)}
		empty := framed(&kmsg.ProduceRequest{Version: flexibleVersion})
		want := encodeRequest(empty, s.parts, codec{})
		go func() {
			_, _ = s.Write(empty)
			_ = s.Close()
		}()
		synctest.Wait()

		for range 2 * cap(spareBuffers) {
			releaseBuffer(encodeRequest(empty, oneBatch(3, 5000), codecs["snappy"]))
		}

		got, err := io.ReadAll(broker)
		require.NoError(t, err)
		require.True(t, bytes.Equal(want, got))
	})
}

func TestNoByteOfRefusedRequestIsWritten(t *testing.T) {
	denied := errors.New("denied")
	empty := framed(&kmsg.ProduceRequest{Version: flexibleVersion})
	parts := oneBatch(100, 200)
	size := len(encodeRequest(empty, parts, codec{}))
	for limit, want := range map[int]error{size - 1: sarama.ErrMessageSizeTooLarge, size: denied} {
		client, broker := net.Pipe()
		s := &socket{Conn: client, writeTimeout: time.Second, parts: parts, maxRequest: limit, permit: func() error { return denied }}
		n, err := s.Write(empty) // Nobody reads, so a write would time out.
		require.ErrorIs(t, err, want)
		require.Zero(t, n)
		require.NoError(t, broker.Close())
	}
}

// stuckConn blocks the first produce request of any connection until gate is closed.
type stuckConn struct {
	net.Conn
	requests *atomic.Int32
	gate     chan struct{}
}

func (c stuckConn) Write(request []byte) (int, error) {
	if isProduce(request) && c.requests.Add(1) == 1 {
		<-c.gate
	}
	return c.Conn.Write(request)
}

func TestResentRecordIsNotReleasedWhileAnotherConnectionHasIt(t *testing.T) {
	t.Parallel()
	c := testkafka.Fake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "orders"))
	var requests atomic.Int32
	gate := make(chan struct{})
	defer close(gate)
	p, acks := testProducer(t, c, func(o *Options) {
		o.Dialer = testkafka.DialFunc(func(network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			return stuckConn{conn, &requests, gate}, err
		})
	})
	produceNumbered(p, "orders", 0, 1, 1)
	require.Eventually(t, func() bool { return requests.Load() > 0 }, testkafka.Timeout, time.Millisecond)
	testkafka.MoveLeader(t, c, "orders")
	require.Nil(t, p.Resolve(t.Context(), "orders")) // The producer learns of the new leader.
	require.Equal(t, []kafkaio.Ack{{Tag: numberedTag{"orders", 0}}}, acks.wait(t, 1))
}

// tearingConn breaks in the middle of every second produce request.
type tearingConn struct {
	net.Conn
	requests *atomic.Int32
}

func (c tearingConn) Write(request []byte) (int, error) {
	if !isProduce(request) || c.requests.Add(1)%2 == 0 {
		return c.Conn.Write(request)
	}
	n, _ := c.Conn.Write(request[:len(request)/2])
	_ = c.Close()
	return n, io.ErrClosedPipe
}

func TestRecordsAreWrittenOnceIfConnectionsBreakDuringWrites(t *testing.T) {
	t.Parallel()
	const n, keys = 300, 7
	c := testkafka.Fake(t, kfake.SeedTopics(3, "orders"))
	var requests atomic.Int32
	p, acks := testProducer(t, c, func(o *Options) {
		o.Compression = "lz4"
		o.Dialer = testkafka.DialFunc(func(network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			return tearingConn{conn, &requests}, err
		})
	})
	for from := 0; from < n; from += 100 {
		produceNumbered(p, "orders", from, from+100, keys)
		acks.wait(t, from+100)
	}
	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(acks.all()))
	require.Positive(t, counter(t, p.loop.metrics.retries))
	requireOnce(t, testkafka.ReadExactly(t, c, "orders", n), n)
}
