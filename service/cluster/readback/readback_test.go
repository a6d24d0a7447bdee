package readback

import (
	"context"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

func TestMain(m *testing.M) { os.Exit(testkafka.Main(m)) }

func newReader(t *testing.T, b testkafka.Endpoint) *Reader {
	t.Helper()
	cluster := connection.Options{Brokers: b.Addrs()}
	admin, err := kafkaadmin.New(cluster)
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	r, err := NewReader(cluster, admin, zap.NewNop())
	require.NoError(t, err)
	t.Cleanup(r.Close)
	return r
}

func TestReaderFindsEveryPlainRecordOfAPeriodAndNoneOfATransaction(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		r := rand.New(rand.NewPCG(testseed.Get(t), 0))
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
		plain := testkafka.Client(t, b, manual)
		transactional := testkafka.Client(t, b, manual, kgo.TransactionalID(topic))
		start := time.Now().Add(10 * time.Minute).Truncate(time.Second) // after the transactions' markers
		from, until := start.Add(10*time.Second), start.Add(20*time.Second)
		var wanted []string
		const seconds, perSecond = 30, 150
		for s := range seconds {
			inTransaction := s%3 == 0
			var records []*kgo.Record
			for i := range perSecond {
				at := start.Add(time.Duration(s)*time.Second + time.Duration(r.IntN(1000))*time.Millisecond)
				if r.IntN(100) == 0 && s > 5 { // A producer's clock is fast.
					at = at.Add(time.Minute)
				}
				value := strconv.FormatBool(inTransaction) + strconv.Itoa(s*perSecond+i)
				records = append(records, &kgo.Record{Topic: topic, Partition: r.Int32N(2), Timestamp: at, Value: []byte(value)})
				if !inTransaction && !at.Before(from) && at.Before(until) {
					wanted = append(wanted, value)
				}
			}
			if !inTransaction {
				require.NoError(t, plain.ProduceSync(t.Context(), records...).FirstErr())
				continue
			}
			if s <= 15 { // The last transaction stays open.
				require.NoError(t, transactional.BeginTransaction())
			}
			require.NoError(t, transactional.ProduceSync(t.Context(), records...).FirstErr())
			if s < 15 {
				require.NoError(t, transactional.EndTransaction(t.Context(), s == 9))
			}
		}

		found := map[string]bool{}
		reader := newReader(t, b)
		require.NoError(t, reader.Read(t.Context(), topic, from, until, func(rec *delay.Record) { found[string(rec.Value)] = true }))
		for _, value := range wanted {
			require.True(t, found[value], value)
		}
		for value := range found {
			require.NotContains(t, value, "true")
		}
		require.False(t, found["false"+strconv.Itoa(perSecond)], "the read begins with the period")
		require.False(t, found["false"+strconv.Itoa(seconds*perSecond-1)], "the read ends soon after it")

		none := func(*delay.Record) { t.Error("there is no such record") }
		require.NoError(t, reader.Read(t.Context(), topic, start.Add(time.Hour), start.Add(2*time.Hour), none))
		require.NoError(t, reader.Read(t.Context(), topic+"-missing", from, until, none))
	})
}

func TestReaderNamesFailingPartitionsOnceTheOthersAreReadAndGoesOnWithThem(t *testing.T) {
	for name, fail := range map[string]func(b testkafka.Nodes) (undo func()){
		"no leader": func(b testkafka.Nodes) func() { return b.Leaderless("orders", 1) },
		"no answer": func(b testkafka.Nodes) func() {
			b.Freeze(2)
			return func() { b.Thaw(2) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkafka.Each(t, func(t *testing.T, broker testkafka.Broker) {
				b := broker.(testkafka.Nodes)
				b.CreateTopicOn("orders", [][]int32{{0}, {2}, {1}}, nil)
				from := time.Now().Add(-time.Second)
				for p := range int32(3) {
					testkafka.ProduceTo(t, b, testkafka.Numbered("orders", p, 0, 10)...)
				}
				reader := newReader(t, b)
				undo := fail(b)

				var mu sync.Mutex
				found := map[int32]int{}
				onlyOneIsLeft := make(chan struct{})
				report := sync.OnceFunc(func() { close(onlyOneIsLeft) })
				ctx, cancel := context.WithTimeout(t.Context(), testkafka.Timeout)
				defer cancel()
				ended := make(chan error)
				go func() {
					ended <- reader.Search(ctx, "orders", from, time.Now(), func(rec *delay.Record) {
						mu.Lock()
						defer mu.Unlock()
						found[rec.Partition]++
					}, func(parts []delay.Part) {
						if len(parts) == 1 && parts[0] == (delay.Part{Index: 1, Of: 3}) {
							report()
						}
					})
				}()
				select {
				case <-onlyOneIsLeft:
				case err := <-ended:
					t.Fatalf("the search has ended: %v", err)
				}
				mu.Lock()
				require.Equal(t, map[int32]int{0: 10, 2: 10}, found)
				mu.Unlock()
				undo()
				require.NoError(t, <-ended)
				require.Equal(t, map[int32]int{0: 10, 1: 10, 2: 10}, found)
			}, testkafka.WithBrokers(3))
		})
	}
}

func TestReaderReadsPastTheBatchesOfAProducerWithAFastClock(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		start := time.Now().Add(-time.Hour).Truncate(time.Second)
		var records []*kgo.Record
		for s := range 20 {
			at := start.Add(time.Duration(s) * time.Second)
			for range laterRecords + 1 {
				records = append(records, &kgo.Record{Topic: topic, Timestamp: at.Add(time.Minute)})
			}
			if s < 5 {
				records = append(records, &kgo.Record{Topic: topic, Timestamp: at, Value: []byte("ours")})
			}
		}
		testkafka.Produce(t, b, records...)
		var ours, all int
		require.NoError(t, newReader(t, b).Read(t.Context(), topic, start, start.Add(5*time.Second), func(rec *delay.Record) {
			all++
			if len(rec.Value) > 0 {
				ours++
			}
		}))
		require.Equal(t, 5, ours)
		require.Less(t, all, len(records)/2)
	})
}
