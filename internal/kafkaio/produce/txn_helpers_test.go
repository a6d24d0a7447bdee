package produce

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// transactorOptions returns options with long timeouts, because other tests load the machine.
func transactorOptions(e testkafka.Endpoint, id string) TransactorOptions {
	return TransactorOptions{
		Options: Options{Options: connection.Options{Brokers: e.Addrs()}, RequestTimeout: 2 * time.Second, Patience: 20 * time.Second},
		ID:      id, Timeout: time.Minute,
	}
}

// testTransactor makes a transactor that is closed with the test.
func testTransactor(t testing.TB, e testkafka.Endpoint, id string, change func(*TransactorOptions)) *Transactor {
	t.Helper()
	x := makeTransactor(t, e, id, change)
	go x.run()
	t.Cleanup(func() { _ = closeTransactor(t, x, 10*time.Second) })
	return x
}

// steppedTransactor returns a transactor whose goroutine is not running, so that the test can call its steps.
// The goroutine starts when the test ends, and cleans up.
func steppedTransactor(t testing.TB, e testkafka.Endpoint, id string, change func(*TransactorOptions)) *Transactor {
	t.Helper()
	x := makeTransactor(t, e, id, change)
	t.Cleanup(func() {
		go x.run()
		_ = closeTransactor(t, x, 10*time.Second)
	})
	return x
}

func makeTransactor(t testing.TB, e testkafka.Endpoint, id string, change func(*TransactorOptions)) *Transactor {
	t.Helper()
	o := transactorOptions(e, id)
	if change != nil {
		change(&o)
	}
	x, err := newTransactor(o, zaptest.NewLogger(t), prometheus.NewRegistry())
	require.NoError(t, err)
	return x
}

// prepared makes a stepped transactor write records and offsets without committing.
func prepared(t testing.TB, x *Transactor, records []delay.Outgoing, offsets GroupOffsets) []*txnCall {
	t.Helper()
	calls := []*txnCall{newTxnCall(t.Context(), records, offsets)}
	require.NoError(t, x.prepare(t.Context(), calls))
	require.NoError(t, calls[0].err)
	return calls
}

func closeTransactor(t testing.TB, x *Transactor, within time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	return x.Close(ctx)
}

// nth returns a record whose value is the number i.
func nth(topic string, i int) delay.Outgoing {
	return delay.Outgoing{Topic: topic, Key: []byte("k"), Value: []byte(strconv.Itoa(i))}
}

// upTo returns offsets that commit next for partition 0, in a group without members.
func upTo(group, topic string, next int64) GroupOffsets {
	return GroupOffsets{Group: group, Offsets: map[string]map[int32]connection.Committed{topic: {0: {Offset: next, Metadata: strconv.FormatInt(next, 10)}}}}
}

// requireVisible checks what a read_committed consumer sees of a topic with one partition. It writes one more
// record, to know when it has read everything.
func requireVisible(t testing.TB, e testkafka.Endpoint, topic string, numbers ...int) {
	t.Helper()
	testkafka.Produce(t, e, &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("last")})
	var want, got []string
	for _, i := range numbers {
		want = append(want, strconv.Itoa(i))
	}
	want = append(want, "last")
	for _, r := range testkafka.ReadAll(t, e, topic, len(want), 60*time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		got = append(got, string(r.Value))
	}
	require.Equal(t, want, got, "what is visible in %s", topic)
}

// requireStored checks the offset that a group has for partition 0; -1: none.
func requireStored(t testing.TB, e testkafka.Endpoint, group, topic string, next int64) {
	t.Helper()
	want := connection.Committed{Offset: next, Metadata: strconv.FormatInt(next, 10)}
	if next < 0 {
		want.Metadata = ""
	}
	require.Equal(t, want, stored(t, e, group, topic)[0])
}

// stored returns a group's committed offsets, once none is pending in a transaction.
func stored(t testing.TB, e testkafka.Endpoint, group, topic string) map[int32]connection.Committed {
	t.Helper()
	topics, err := testkafka.Admin(t, e).ListTopics(t.Context(), topic)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testkafka.Timeout)
	defer cancel()
	found, err := awaitStored(ctx, connection.Options{Brokers: e.Addrs()}, group, topic, len(topics[topic].Partitions))
	require.NoError(t, err)
	return found
}

func awaitStored(ctx context.Context, o connection.Options, group, topic string, partitions int) (map[int32]connection.Committed, error) {
	c := &connection.Coordinator{Handle: o.Open(connection.Delivery), Key: group}
	defer c.Handle.Close()
	var wanted []connection.TopicPartition
	for p := range int32(partitions) {
		wanted = append(wanted, connection.TopicPartition{Topic: topic, Partition: p})
	}
	for {
		found, err := c.Offsets(ctx, wanted)
		if err == nil || errors.Is(err, sarama.ErrGroupIDNotFound) {
			all := make(map[int32]connection.Committed)
			for _, p := range wanted {
				all[p.Partition] = connection.Committed{Offset: -1}
				if at, ok := found[p]; ok {
					all[p.Partition] = connection.Committed{Offset: at.Offset, Metadata: at.Metadata}
				}
			}
			return all, nil
		}
		if !wait.Sleep(ctx, 10*time.Millisecond) {
			return nil, err
		}
	}
}
