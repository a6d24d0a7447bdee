package kafka

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// large is above a request limit of 1,000,000 bytes, and below the topic's own limit.
func large() Delayed { return Delayed{Value: make([]byte, 1_000_001)} }

func requireOversized(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, ErrUncertain)
	require.ErrorContains(t, err, "MaxRequestBytes")
}

// deliverLate passes the last request that was cut off to the broker, and waits for the response.
func (f *delayFixture) deliverLate() {
	conn, err := f.network.DialContext(f.t.Context(), "tcp", f.broker.ListenAddrs()[0])
	require.NoError(f.t, err)
	defer conn.Close()
	_, err = conn.Write(*f.cutOff.Load())
	require.NoError(f.t, err)
	var size int32
	require.NoError(f.t, binary.Read(conn, binary.BigEndian, &size))
	_, err = io.CopyN(io.Discard, conn, int64(size))
	require.NoError(f.t, err)
}

func TestDelayProducerGoesOnAfterOversizedRecordAndFencesIt(t *testing.T) {
	for name, before := range map[string]func(*delayFixture){
		"under the current producer id": func(*delayFixture) {},
		"under an earlier producer id": func(f *delayFixture) {
			// The producer gets a new id when it forgets a topic that has been idle for 30 minutes.
			require.NoError(f.t, f.broker.CreateTopic("mails-delay", 1, nil))
			require.NoError(f.t, f.sendTo("mails", Delayed{}, time.Second))
			f.advance(29 * time.Minute)
			require.NoError(f.t, f.send("keeps the topic in use", time.Second))
			f.advance(2 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDelayProducer(t, func(t *testing.T, f *delayFixture) {
				f.connect()
				before(f)
				earlier := f.written()
				f.requestLimit.Store(1_000_000)
				oversized := f.start("orders", large(), 2*time.Second)
				behind := f.start("orders", Delayed{Value: []byte("behind")}, time.Minute)
				requireOversized(t, <-oversized)
				require.NoError(t, <-behind)
				f.deliverLate()
				require.Equal(t, append(earlier, "last", "behind"), f.written())
			})
		})
	}
}

func TestDelayProducerKeepsOversizedRecordOffSharedConnection(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		require.NoError(t, f.broker.CreateTopic("mails-delay", 1, nil))
		f.connect()
		f.requestLimit.Store(1_000_000)
		f.closeDelay.Store(int64(100 * time.Millisecond))
		oversized := f.start("mails", large(), time.Second)
		f.advance(150 * time.Millisecond)
		for range 20 {
			require.NoError(t, f.send("prompt", 10*time.Millisecond))
			f.advance(30 * time.Millisecond)
		}
		requireOversized(t, <-oversized)
	})
}

func TestDelayProducerSendsNothingBehindUnansweredLargeRecord(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		f.requestLimit.Store(1_000_000)
		f.closeDelay.Store(int64(100 * time.Millisecond))
		oversized := f.start("orders", large(), 2*time.Second)
		behind := f.start("orders", Delayed{Value: []byte("behind")}, time.Minute)
		requireOversized(t, <-oversized)
		require.NoError(t, <-behind)
		require.Equal(t, []string{"first", "behind"}, f.written())
	})
}

func TestDelayProducerGoesOnAfterOversizedRecordsInTwoPartitions(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		require.NoError(t, f.broker.CreateTopic("mails-delay", 1, nil))
		f.connect()
		f.requestLimit.Store(1_000_000)
		order := f.start("orders", large(), time.Second)
		mail := f.start("mails", large(), 2*time.Second)
		requireOversized(t, <-order)
		requireOversized(t, <-mail)
		require.NoError(t, f.sendTo("mails", Delayed{}, time.Second))
		require.Equal(t, []string{"first"}, f.written())
	})
}

func TestDelayProducerBumpsNoEpochWhileAnotherRecordIsInDoubt(t *testing.T) {
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		require.NoError(t, f.broker.CreateTopic("mails-delay", 1, nil))
		f.connect()
		f.requestLimit.Store(1_000_000)
		answer := f.refuse("orders-delay", kerr.RequestTimedOut, kmsg.Produce)
		inDoubt := f.start("orders", Delayed{Value: []byte("in doubt")}, time.Minute)
		requireOversized(t, f.sendTo("mails", large(), time.Second))
		requireNotWritten(t, f.sendTo("mails", Delayed{}, 2*time.Second), context.DeadlineExceeded)
		answer()
		require.NoError(t, <-inDoubt)
		require.NoError(t, f.sendTo("mails", Delayed{}, 2*time.Second))
		require.Equal(t, []string{"first", "in doubt"}, f.written())
	})
}

func TestDelayProducerKeepsResendingWithoutProofOfOversize(t *testing.T) {
	for name, c := range map[string]struct {
		record  Delayed
		timeout time.Duration
		fault   func(*delayFixture)
	}{
		"the call still runs": {large(), time.Minute, func(*delayFixture) {}},
		"the record is small": {Delayed{Value: make([]byte, 2000)}, time.Second, func(*delayFixture) {}},
		"the broker is down":  {large(), time.Second, func(f *delayFixture) { f.down.Store(true) }},
		"the broker closes only once": {large(), time.Second, func(f *delayFixture) {
			f.requestLimit.Store(0)
			time.AfterFunc(2*time.Second, f.refuse("orders-delay", kerr.KafkaStorageError, kmsg.Produce))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withDelayProducer(t, func(t *testing.T, f *delayFixture) {
				f.connect()
				f.requestLimit.Store(1000)
				result := f.start("orders", c.record, c.timeout)
				c.fault(f)
				f.advance(4 * time.Second)
				f.requestLimit.Store(0)
				require.Len(t, f.written(), 2)
				require.Equal(t, c.timeout == time.Minute, <-result == nil)
			})
		})
	}
}

func TestDelayProducerOutlivesRecordAboveBrokersRequestLimit(t *testing.T) {
	c := testkafka.Start(t, testkafka.WithProperty("socket.request.max.bytes", "2097152"))
	c.CreateTopic("orders-delay", 1, nil)
	p, err := NewDelayProducer(Options{Brokers: c.Addrs()}, nil)
	require.NoError(t, err)
	require.NoError(t, p.SendAfter(t.Context(), "orders", time.Hour, Delayed{}))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	oversized := p.SendAfter(ctx, "orders", time.Hour, Delayed{Value: make([]byte, 3<<20)})
	later := p.SendAfter(t.Context(), "orders", time.Hour, Delayed{})
	closed := p.Close(t.Context())
	require.NoError(t, later)
	require.NoError(t, closed)
	requireOversized(t, oversized)
	testkafka.ReadExactly(t, c, "orders-delay", 2)
}

func TestDelayProducerNamesItsOwnRequestLimit(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("orders-delay", 1, nil)
	p, err := NewDelayProducer(Options{Brokers: b.Addrs(), MaxRequestBytes: 64 << 10}, nil)
	require.NoError(t, err)
	defer p.Close(t.Context())
	value := make([]byte, 70_000)
	rand.Read(value)
	err = p.SendAfter(t.Context(), "orders", time.Hour, Delayed{Value: value})
	require.ErrorContains(t, err, "not written")
	require.ErrorContains(t, err, "MaxRequestBytes")
}

func TestProducerNamesRequestLimitForLargeBatchInDoubt(t *testing.T) {
	for size, named := range map[int]bool{2000: false, 1_000_001: true} {
		withDelayProducer(t, func(t *testing.T, f *delayFixture) {
			f.down.Store(false)
			f.requestLimit.Store(1000)
			core, logs := observer.New(zap.WarnLevel)
			acks := make(chan kafkaio.Ack, 1)
			sink := func(a []kafkaio.Ack) { acks <- a[0] }
			p, err := NewProducer(ProducerOptions{Options: Options{Brokers: f.broker.ListenAddrs(), Dialer: f}}, sink, zap.New(core), nil)
			require.NoError(t, err)
			defer p.Close(t.Context())
			p.Produce("orders-delay", []delay.Outgoing{{Value: make([]byte, size)}})
			f.advance(5 * time.Second)
			f.requestLimit.Store(0)
			require.Nil(t, (<-acks).Err, "the scheduler's producer abandons nothing")
			require.Equal(t, 1, logs.Len())
			require.Equal(t, named, strings.Contains(fmt.Sprint(logs.All()[0].ContextMap()), "forward.max_request_size"))
		})
	}
}
