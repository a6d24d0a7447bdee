package produce

import (
	"encoding/binary"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// produceSpy signals each produce request that it has written.
type produceSpy struct {
	net.Conn
	written chan<- struct{}
}

func (c produceSpy) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err == nil && int16(binary.BigEndian.Uint16(b[4:])) == produceKey {
		c.written <- struct{}{}
	}
	return n, err
}

// The broker answers the first request with a throttle time, and reads the second request only when that time is over.
func TestThrottledConnectionStaysOpen(t *testing.T) {
	if testing.Short() {
		t.Skip("throttles for longer than the request timeout")
	}
	t.Parallel()
	const timeout, throttle = 3 * time.Second, 7 * time.Second
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "a", "b"))
	written, pipelined := make(chan struct{}, 100), make(chan struct{})
	var seen atomic.Int32
	c.ControlKey(produceKey, func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		switch seen.Add(1) {
		case 1:
			<-pipelined
			resp := r.ResponseKind().(*kmsg.ProduceResponse)
			resp.ThrottleMillis = int32(throttle.Milliseconds())
			resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "a", Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}
			return resp, nil, true
		case 2:
			c.SleepControl(func() { <-time.After(throttle) })
		}
		return nil, nil, false
	})
	p, acks := testProducer(t, c, func(o *Options) {
		o.RequestTimeout, o.SlowAfter = timeout, timeout
		o.Dialer = testkafka.DialFunc(func(network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			return produceSpy{conn, written}, err
		})
	})
	for _, topic := range []string{"a", "b"} {
		require.Nil(t, p.Resolve(t.Context(), topic))
	}
	for _, topic := range []string{"a", "b"} {
		produceNumbered(p, topic, 0, 1, 1)
		<-written
	}
	close(pipelined)
	require.Eventually(t, func() bool { return p.Throttled("b") }, testkafka.Timeout, 10*time.Millisecond)
	require.Contains(t, p.Troubles()[0].Detail, "raise producer_byte_rate")
	require.EqualValues(t, throttle.Seconds(), counter(t, p.loop.metrics.throttled))
	require.Equal(t, map[kafkaio.Class]int{0: 2}, classes(acks.wait(t, 2)))
	require.Zero(t, counter(t, p.loop.metrics.disconnected))
	require.Zero(t, counter(t, p.loop.metrics.isolated))
	require.EqualValues(t, 2, seen.Load(), "requests")
}

func TestBrokerThrottlingExtendsSocketDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, broker := net.Pipe()
		defer broker.Close()
		s, start := &socket{Conn: client, writeTimeout: 10 * time.Second}, time.Now()
		require.NoError(t, s.SetWriteDeadline(start.Add(s.writeTimeout)))
		wrote := make(chan time.Duration, 1)
		go func() {
			_, _ = s.Write([]byte("request"))
			wrote <- time.Since(start)
		}()
		synctest.Wait()
		s.mute(start.Add(time.Minute))
		require.NoError(t, s.SetReadDeadline(start.Add(12*time.Second)))
		_, err := s.Read(make([]byte, 1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, 72*time.Second, time.Since(start))
		require.Equal(t, 70*time.Second, <-wrote)
	})
}

func TestHungBrokerIsNotReportedAsThrottling(t *testing.T) {
	l := newEventLoop(Options{}.withDefaults(), nil, zap.NewNop(), newMetrics(nil))
	defer l.stop()
	p, topic := &Producer{loop: l}, ledTopic(2)
	l.topics.byName[topic.name] = topic
	topic.parts[0].node.addr, topic.parts[1].node.addr = "throttles:1", "silent:1"
	for _, part := range topic.parts {
		part.open = newBatch(part, testTime)
	}
	l.throttling.Observe("throttles:1", time.Minute, testTime)
	l.topics.publishThrottled(testTime.Add(time.Second))
	require.True(t, p.Throttled(topic.name))
	l.topics.publishThrottled(testTime.Add(stalledAfter))
	require.False(t, p.Throttled(topic.name))
}
