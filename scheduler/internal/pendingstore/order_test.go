package pendingstore

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// overload drives a model whose passes, reads and sends each take many turns, while another
// partition competes for the budget.
type overload struct {
	*model

	r       *rand.Rand
	other   *bucket.Account
	passing bool
	wanted  []bucket.Wanted
	read    int64 // the pass's next offset
	parts   []delay.Part
	returns bool
	ended   map[int64]bool // the cancelled records
	failed  map[byte]bool  // keys with a returned record; their later records in flight are returned too
}

func (o *overload) collect() {
	n := o.r.IntN(len(o.inFlight) + 1)
	for _, e := range o.inFlight[:n] {
		key := o.records[e.Offset].Key[0]
		if o.returns && o.r.IntN(50) == 0 {
			o.failed[key] = true
		}
		if o.failed[key] {
			o.Finish(e, delay.Returned)
		} else {
			o.Finish(e, delay.Sent)
		}
	}
	if o.inFlight = o.inFlight[n:]; len(o.inFlight) == 0 {
		clear(o.failed)
	}
}

// refetch continues the pass as the refetcher does, also serving records that fell due since it began.
func (o *overload) refetch() {
	if o.passing && len(o.wanted) == 0 {
		o.passing = false
		o.EndPass()
	}
	for n := o.r.IntN(1000); n > 0 && len(o.wanted) > 0; n, o.read = n-1, o.read+1 {
		w, listed := bucket.Wanted{Offset: o.read}, o.wanted[0].Offset == o.read
		if listed {
			w = o.wanted[0]
		} else if !o.Awaits(o.read) || o.r.IntN(2) == 0 {
			continue
		}
		result := o.Restore(w, &o.records[w.Offset], &o.requests[w.Offset], nil)
		if result == Mismatch {
			o.t.Fatalf("offset %d does not match", w.Offset)
		} else if result == NoMemory {
			return
		} else if listed {
			o.wanted = o.wanted[1:]
		}
	}
}

func (o *overload) plan() {
	if o.passing {
		return
	}
	o.wanted, _ = o.Prefetch(o.Awaited(nil), time.Second)
	slices.SortFunc(o.wanted, func(a, b bucket.Wanted) int { return cmp.Compare(a.Offset, b.Offset) })
	if o.passing = true; len(o.wanted) > 0 {
		o.read = o.wanted[0].Offset
	}
}

func (o *overload) send(l *Lane) {
	for room := o.r.IntN(3) * o.r.IntN(100); l.Ready() > 0; {
		batch := o.Isolate(l, o.Next(l, 100), func(string) []delay.Part { return o.parts })
		if len(batch) == 0 {
			continue
		}
		o.requireSendable(batch)
		n := min(room, len(batch))
		if len(o.failed) > 0 || slices.Contains(o.parts, l.Part) {
			n = 0
		}
		o.inFlight, room = append(o.inFlight, batch[:n]...), room-n
		if l.Sent(n, o.due.boot); n < len(batch) {
			return
		}
	}
}

func (o *overload) requireSendable(batch []bucket.Entry) {
	for _, e := range batch {
		intact := bytes.Equal(e.Message, delay.Pack(&o.records[e.Offset], &o.requests[e.Offset], nil))
		if !intact || !o.Offsets().IsPending(e.Offset) {
			o.t.Fatalf("offset %d is offered with other bytes, or is not pending", e.Offset)
		}
	}
}

// cancel cancels up to n random records from the offset first on.
func (o *overload) cancel(first, n int) {
	for range n {
		at := int64(first + o.r.IntN(len(o.records)-first+1))
		if o.Cancel(at) {
			o.ended[at] = true
		}
	}
}

func (o *overload) requireNoneLost() {
	for at := range int64(len(o.records)) {
		why, completed := o.completed[at]
		require.True(o.t, o.ended[at] || completed && why == Delivered, "offset %d is lost", at)
	}
}

func (o *overload) disturb() {
	switch o.r.IntN(30) {
	case 0:
		o.other.Force(o.cfg.Budget.Limit() - o.other.Used())
		o.cfg.Budget.Ask(o.now)
	case 1, 2:
		o.other.Release(o.other.Used())
	case 3:
		if o.returns {
			o.parts = []delay.Part{{Index: o.r.Int32N(3), Of: 3}}
		}
	case 4, 5:
		o.parts = nil
	}
}

func TestStoreKeepsDueOrderWhenMemoryIsShort(t *testing.T) {
	const records, span = 3000, 30_000
	for seed := range testseed.Range(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 2))
			m := drawModel(t, 128<<10<<r.IntN(5), seed)
			o := &overload{model: m, r: r, other: m.cfg.Budget.Open(), returns: seed%2 == 0, failed: map[byte]bool{}, ended: map[int64]bool{}}
			targets, grain := []string{"a", "b", "c"}[:1+r.IntN(3)], int64(10)<<r.IntN(8)
			m.SetTime(r.Int64N(span), time.Second)
			if seed%3 != 1 {
				m.allowLogOrder(m.now)
				m.deadlinesFrom = r.IntN(records * 3 / 2)
			}
			m.KeepPayloadsUntil(r.Int64N(2 * span))
			for turn := 0; len(m.records) < records || m.entries > 0; turn++ {
				require.Less(t, turn, 50_000, "no progress")
				took := r.Int64N(1 + 1000>>r.IntN(8))
				m.SetTime(m.now+took, m.due.boot+time.Duration(took)*time.Millisecond)
				o.disturb()
				o.collect()
				m.YieldMemory()
				o.refetch()
				m.Requeue()
				for range min(r.IntN(2)*r.IntN(300), records-len(m.records)) {
					m.add(targets[r.IntN(len(targets))], r.Int64N(span)/grain*grain, r.IntN(2000))
				}
				if seed%5 < 2 {
					o.cancel(0, r.IntN(10))
				}
				m.ChooseOrder(r.IntN(20) == 0)
				if r.IntN(5) > 0 { // The lease may have ended.
					m.Pop(m.now)
					m.EachLane(o.send)
				}
				m.Sweep(o.passing)
				o.plan()
				m.ChargeIndex()
			}
			m.requireEqualDueOrder()
			o.requireNoneLost()
		})
	}
}

// With enough memory, bursts make the ready queues long enough to be compacted, while cancels and returns change them.
func TestBurstsStayIntactUnderCancelsAndReturns(t *testing.T) {
	const records = 50_000
	for seed := range testseed.Range(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 4))
			m := drawModel(t, 64<<20, seed)
			o := &overload{model: m, r: r, failed: map[byte]bool{}, ended: map[int64]bool{}}
			m.add("idle", msPerDay, 0) // For this lane's sake, a whole burst leaves the index.
			for len(m.records) < records {
				o.returns = r.IntN(2) == 0
				o.burst(1 + r.IntN(min(m.cfg.Scale.Of(2*maxBusyEntries), records)))
			}
			m.SetTime(msPerDay, m.due.boot)
			m.step(faults{}, 0)
			m.step(faults{}, 0)
			o.requireNoneLost()
			m.requireEqualDueOrder()
			require.Zero(t, m.cfg.Budget.Used())
		})
	}
}

// burst adds n due records, and runs until they have left the store. It cancels up to about half of them at a time.
func (o *overload) burst(n int) {
	first, others := len(o.records), o.entries
	for range n {
		o.add("a", o.now, o.r.IntN(20))
	}
	for turn := 0; o.entries > others; turn++ {
		require.Less(o.t, turn, 50_000, "no progress")
		o.SetTime(o.now+1, o.due.boot+time.Millisecond)
		o.collect()
		for more := true; more; {
			more = o.Pop(o.now)
		}
		o.cancel(first, 1)
		o.EachLane(o.send)
		if o.r.IntN(n) < 100 {
			o.cancel(first, o.r.IntN(n))
		}
		o.Sweep(false)
		o.ChargeIndex()
	}
}

func (m *model) requireEqualDueOrder() {
	type group struct {
		target string
		due    int64
		key    byte
	}
	last := map[group]int64{}
	for _, at := range m.order {
		g := group{m.requests[at].Target, m.requests[at].Due, m.records[at].Key[0]}
		if at < last[g] {
			m.t.Fatalf("%+v: offset %d was sent after %d", g, at, last[g])
		}
		last[g] = at
	}
}
