package cases

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// One partition of twelve has no leader for a while, and the scheduler crashes meanwhile.
func TestLeaderlessPartitionBlocksNoOther(t *testing.T) {
	t.Parallel()
	const n, keys, alone = 1200, 120, 3
	testkafka.Need(t)
	c := testkafka.Start(t, testkafka.WithBrokers(3)) // two are left to elect a controller
	w := newTestEnv(t, c)
	c.CreateTopicOn(w.topic("delay"), [][]int32{{0}}, testkafka.LogAppendTime())
	c.CreateTopicOn(w.topic("dlq"), [][]int32{{0}}, testkafka.LogAppendTime())
	place := make([][]int32, 12)
	for i := range place {
		place[i] = []int32{0}
	}
	place[alone] = []int32{2}
	c.CreateTopicOn(w.topic("orders"), place, testkafka.LogAppendTime())
	w.bootstrapFrom(2)
	p := w.start()
	w.bootstrapFrom(0) // for the processes that start during the outage
	for c.Coordinator(w.name) == 2 {
		c.MoveCoordinator(w.name)
	}
	send := func(from, to int) {
		var records []*kgo.Record
		for i := from; i < to; i++ {
			r := w.later("orders", 1000)
			r.Key, r.Value = strconv.AppendInt(nil, int64(i%keys), 10), strconv.AppendInt(nil, int64(i), 10)
			records = append(records, r)
		}
		w.produce(records...)
	}
	send(0, n)
	before := w.arrived("orders", n, waitTimeout)
	waits := map[string]bool{} // the keys that go to the leaderless partition
	for _, r := range before {
		if r.Partition == alone {
			waits[string(r.Key)] = true
		}
	}
	require.NotEmpty(t, waits)
	others := n - len(waits)*n/keys

	p.awaitPending(0, waitTimeout) // otherwise the leader may stop before it has answered
	undo := c.Leaderless(w.topic("orders"), alone)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for i := range 10 {
		<-tick.C
		send(n+i*n/10, n+(i+1)*n/10)
	}
	p.awaitPending(n-others, waitTimeout)
	w.awaitCommittedPending(n - others)
	p.kill()
	p = w.start()
	p.awaitPending(n-others, waitTimeout)
	undo()
	all := w.exactly("orders", 2*n, waitTimeout, 3*time.Second)
	last := map[string]int64{}
	for _, r := range all {
		i := number(t, string(r.Value))
		require.Greater(t, i+1, last[string(r.Key)], "key %s", r.Key)
		last[string(r.Key)] = i + 1
		if !waits[string(r.Key)] {
			require.LessOrEqual(t, ms(r), number(t, header(r, "delay-due"))+slack)
		}
	}
}
