package offset

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// flow simulates a busy partition: records arrive, are sent when due, and are acknowledged some time later.
type flow struct {
	t       *Tracker
	log     []timing           // by offset from the start
	due     map[int64][]flight // by millisecond, in offset order
	acks    map[int64][]flight // by millisecond
	parked  map[uint64]bool
	latency func() int64
	done    int
}

func newFlow(latency func() int64) *flow {
	return &flow{
		t:   New(Options{TopicID: TopicID{9}, Start: 123_456_789, Fingerprint: 1, Nonce: 2}),
		due: map[int64][]flight{}, acks: map[int64][]flight{}, parked: map[uint64]bool{}, latency: latency,
	}
}

func (f *flow) read(due int64, lane uint64) {
	o := f.t.Next()
	r := flight{offset: o, timing: timing{due: due, lane: lane}}
	f.log = append(f.log, r.timing)
	f.t.Read(o, due, lane, false)
	f.due[due] = append(f.due[due], r)
}

// turn sends the records that are due at now, and applies the acknowledgements that arrive at now.
func (f *flow) turn(now int64) {
	for _, r := range f.due[now] {
		f.t.Due(r.offset, r.due)
		if !f.parked[r.lane] {
			at := now + f.latency()
			f.acks[at] = append(f.acks[at], r)
		}
	}
	delete(f.due, now)
	for _, r := range f.acks[now] {
		f.t.Complete(r.offset, r.due)
		f.done++
	}
	delete(f.acks, now)
}

// requireSameAfterRestart rebuilds from a commit and from its fallback, and checks that exactly the completed records are done.
// It reports whether the fallback holds them instead.
func requireSameAfterRestart(t *testing.T, f *flow) (holds bool) {
	t.Helper()
	log := new(memoryLog)
	e := commitExactly(t, f.t, log, 4096)
	require.LessOrEqual(t, len(e.Metadata), 4096)
	require.Less(t, log.bytes, len(f.log)/7, "about a bit for each offset")
	fallback := asFallback(t, e)
	for _, set := range []*Set{load(t, e, log), fallback} {
		again := New(Options{Start: e.Offset, Fingerprint: 1, Nonce: 3})
		again.Restore(set)
		for o := e.Offset; o < f.t.Next(); o++ {
			v := f.log[o-123_456_789]
			if set.Hold.Fate(o, v.due) == Kept {
				continue
			}
			if done := again.Read(o, v.due, v.lane, false); done == f.t.pending.has(o) {
				require.Failf(t, "wrong", "offset %d: done %v", o, done)
			}
		}
		require.NoError(t, again.verify())
	}
	return fallback.Hold != nil
}

func skipRaced(t *testing.T) {
	t.Helper()
	if raced || testing.Short() {
		t.Skip("slow, and without goroutines: run make test-models")
	}
}

const now0 = int64(1_770_000_000_000)

// steadyFlow simulates 10,000 records a second to twenty targets, with random delays of up to 50 s. The first
// record waits for a day. Two targets fail from second 60 on.
func steadyFlow(records int, latency func() int64) (f *flow, now int64) {
	r := rand.New(rand.NewPCG(1, 2))
	f = newFlow(latency)
	f.read(now0+86_400_000, LaneOf("tomorrow"))
	for now = now0; len(f.log) < records; now++ {
		for range 10 {
			f.read(now+r.Int64N(50_000), LaneOf(fmt.Sprint("target", r.IntN(20))))
		}
		if now == now0+60_000 {
			f.parked[LaneOf("target3")], f.parked[LaneOf("target7")] = true, true
		}
		f.turn(now)
	}
	return f, now
}

func TestRestartRepeatsNothingWithTwoFailingLanes(t *testing.T) {
	skipRaced(t)
	r := rand.New(rand.NewPCG(3, 4))
	f, _ := steadyFlow(1_400_000, func() int64 { return 1 + r.Int64N(20) })
	require.Greater(t, f.done, 1_000_000)
	require.GreaterOrEqual(t, f.t.Above(), int64(f.done))
	requireSameAfterRestart(t, f)
}

func TestRestartRepeatsNothingDuringBurst(t *testing.T) {
	skipRaced(t)
	f := newFlow(nil)
	r := rand.New(rand.NewPCG(5, 6))
	f.read(now0+86_400_000, LaneOf("tomorrow"))
	lanes := []uint64{LaneOf("a"), LaneOf("b"), LaneOf("c"), LaneOf("d")}
	for range 1_000_000 {
		f.read(now0, lanes[r.IntN(len(lanes))])
	}
	// All records fall due. The targets progress at different speeds, and their batches are acknowledged out of order.
	for _, rec := range f.due[now0] {
		f.t.Due(rec.offset, rec.due)
	}
	for i, id := range lanes {
		var mine []flight
		for _, rec := range f.due[now0] {
			if rec.lane == id {
				mine = append(mine, rec)
			}
		}
		for n := 0; n < len(mine)/2-1000*i; n++ {
			if n >= len(mine)/2-1000*i-500 && n%500 < 100 {
				continue // this batch is still in flight
			}
			f.t.Complete(mine[n].offset, mine[n].due)
			f.done++
		}
	}
	require.Greater(t, f.done, 450_000)
	requireSameAfterRestart(t, f)
}

func TestRestartRepeatsNothingInSingleTargetBurst(t *testing.T) {
	skipRaced(t)
	f := newFlow(nil)
	f.read(now0+86_400_000, LaneOf("tomorrow"))
	for range 1_000_000 {
		f.read(now0, 1)
	}
	burst := f.due[now0]
	for _, rec := range burst[:600_000] {
		f.t.Due(rec.offset, rec.due)
	}
	for i, rec := range burst[:500_000] {
		if i < 490_000 || i/2_000%2 == 1 {
			f.t.Complete(rec.offset, rec.due)
		}
	}
	require.False(t, requireSameAfterRestart(t, f), "the fallback has room for the records in flight")
}

func TestCommitOmitsNoCompletedRecordWhenAcksAreSlow(t *testing.T) {
	skipRaced(t)
	r := rand.New(rand.NewPCG(7, 8))
	f, _ := steadyFlow(900_000, func() int64 { return 250 + r.Int64N(500) })
	requireSameAfterRestart(t, f)
}
