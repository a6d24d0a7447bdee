package cases

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
)

var readCommitted = kgo.FetchIsolationLevel(kgo.ReadCommitted())

// traffic writes about 500 numbered records a second, with delays of up to 2 s. stop ends it and returns their number.
func (w *testEnv) traffic() (stop func() int) {
	client := testkafka.Client(w.t, w.broker)
	ctx, cancel := context.WithCancel(w.t.Context())
	done, n := make(chan error, 1), 0
	go func() {
		var err error
		for err == nil && wait.Sleep(ctx, 50*time.Millisecond) {
			batch := make([]*kgo.Record, 25)
			for i := range batch {
				batch[i] = w.later("a", int64(n*37%2000))
				batch[i].Key = strconv.AppendInt(nil, int64(n), 10)
				n++
			}
			err = client.ProduceSync(w.t.Context(), batch...).FirstErr()
		}
		done <- err
	}()
	return func() int {
		cancel()
		require.NoError(w.t, <-done)
		return n
	}
}

// awaitSending waits until the target has a record that was appended from now on, in a transaction or outside one.
func (w *testEnv) awaitSending(transactional bool) {
	w.t.Helper()
	client := testkafka.Client(w.t, w.broker, readCommitted, kgo.ConsumeTopics(w.topic("a")))
	defer client.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	for since, seen := time.Now(), false; !seen; {
		require.NoError(w.t, ctx.Err(), "nothing is sent with transactional=%v", transactional)
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			seen = seen || (r.Timestamp.After(since) && r.Attrs.IsTransactional() == transactional)
		})
	}
}

func TestDeliveryModeSwitchLosesAndRepeatsNothing(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 4, testkafka.LogAppendTime())
	w.create("a", "dlq")
	// Use static members, whose restarts cause no rebalance. In at-least-once mode a slow rebalance could cause duplicates.
	start := func(i int, delivery string) *process {
		return w.start(fmt.Sprintf("group:\n  id: %s\n  instance_id: %[1]s-%d\n  session_timeout: 2m\ndelivery: %s", w.name, i, delivery))
	}
	members := []*process{start(0, "at-least-once"), start(1, "at-least-once")}
	require.Eventually(t, func() bool {
		return len(members[0].status().Partitions) == 2 && len(members[1].status().Partitions) == 2
	}, waitTimeout, 50*time.Millisecond)
	stop := w.traffic()
	w.awaitSending(false)
	for _, delivery := range []string{"exactly-once", "at-least-once"} {
		for i, old := range members {
			old.stop()
			members[i] = start(i, delivery)
			w.awaitSending(delivery == "exactly-once")
		}
	}
	n := stop()
	recs := testkafka.ReadOn(t, w.broker, w.topic("a"), n, waitTimeout, 3*time.Second, readCommitted)
	require.Equal(t, n, len(copies(recs)), "distinct records")
	require.Equal(t, n, len(recs), "records")
	for _, r := range recs {
		require.GreaterOrEqual(t, ms(r), number(t, header(r, "delay-due")), "early")
	}
}
