package forward

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testseed"
)

// aborter adapts the fake cluster for a transactional forwarder. It aborts every record sent to test a recovering target.
type aborter struct{ *cluster }

// Produce implements Producer.
func (a aborter) Produce(_ string, records []delay.Outgoing) {
	records = slices.Clone(records)
	a.works.Go(func() { a.transact(records, false) })
}

// transact writes all records or none, like a transaction. It acknowledges them one by one, the rejected ones first.
func (c *cluster) transact(records []delay.Outgoing, commit bool) (committed bool) {
	pass(3 * time.Millisecond)
	var refused, others []kafkaio.Ack
	c.mu.Lock()
	for _, r := range records {
		if err := c.get(r.Topic).judge(r); err != nil {
			refused = append(refused, kafkaio.Ack{Tag: r.Tag, Err: err})
		} else {
			others = append(others, kafkaio.Ack{Tag: r.Tag, Err: errAborted})
		}
	}
	if committed = commit && len(refused) == 0; committed {
		for i, r := range records {
			t := c.get(r.Topic)
			t.log = append(t.log, arrival{Outgoing: r, offset: r.Tag.(*delivery).entry.Offset})
			others[i].Err = nil
		}
	}
	c.mu.Unlock()
	for _, a := range append(refused, others...) {
		c.sink([]kafkaio.Ack{a})
	}
	return committed
}

// transactUntil writes the port's waiting records in a transaction every 50 ms, until quit is closed. Some
// transactions take only part of the records.
func (o *owner) transactUntil(quit <-chan struct{}, rng *rand.Rand) {
	for {
		select {
		case <-quit:
			return
		case <-time.After(50 * time.Millisecond):
		}
		var records []delay.Outgoing
		o.do(func() {
			es, last := o.port.Batch(nil), bucket.Endless
			if len(es) > 0 && rng.IntN(10) == 0 {
				last = es[rng.IntN(len(es))].Key()
			}
			records = o.port.Seal(last)
		})
		if len(records) > 0 && !o.w.cluster.transact(records, true) {
			o.do(o.port.Unbatch)
		}
	}
}

// This test injects the faults of TestSendKeepsOrderUnderRandomFaults, with transactions and failing partitions.
func TestTransactionsKeepOrderUnderRandomFaults(t *testing.T) {
	const owners, records = 4, 800
	seed := testseed.Get(t)
	topics := []string{"t0", "t1", "t2", "a-dlq"}
	o := Options{MaxInFlight: 1 << 18, GiveUpAfter: 24 * time.Hour, Transactional: true}
	inBubble(t, o, topics, func(w *world) {
		w.f.Use(aborter{w.cluster})
		var senders, committers sync.WaitGroup
		quit := make(chan struct{})
		for i := range uint64(owners) {
			o := w.owner("a-delay", int32(i))
			senders.Go(func() { disturb(o, rand.New(rand.NewPCG(seed, i)), topics[:3], records) })
			committers.Go(func() { o.transactUntil(quit, rand.New(rand.NewPCG(seed, owners+i))) })
		}
		rng := rand.New(rand.NewPCG(seed, 99))
		for range 60 {
			fault := rng.IntN(6)
			w.cluster.set(topics[rng.IntN(len(topics))], func(t *topic) {
				t.down, t.missing, t.leaderless = fault == 1, fault == 2, map[int32]bool{rng.Int32N(3): fault == 3}
				t.limit, t.parts = 30_000, 3
			})
			pass(time.Duration(rng.IntN(300)) * time.Millisecond)
		}
		for _, name := range topics {
			w.cluster.set(name, func(t *topic) { t.down, t.missing, t.leaderless = false, false, nil })
		}
		senders.Wait()
		pass(3 * time.Minute)
		close(quit)
		committers.Wait()

		sent, ended := 0, 0
		for _, o := range w.owners {
			sent += o.outcome(delay.Sent) + o.outcome(delay.DeadLettered)
			ended += o.outcome(delay.AwaitingDLQ)
		}
		require.Equal(t, owners*records, sent+ended)
		for _, name := range topics {
			sent -= len(w.cluster.log(name))
		}
		require.Zero(t, sent, "records reported as sent, less those in the logs")
		for _, name := range topics[:3] {
			byPartition := map[int32][]arrival{}
			for _, a := range w.cluster.log(name) {
				part := delay.KeyHash(a.Key) % 3
				byPartition[part] = append(byPartition[part], a)
			}
			for _, log := range byPartition {
				requireAscending(t, log)
			}
		}
		txnWorld{world: w}.requireNoRoomUsed()
	})
}
