package scheduler

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

// withPrediction runs a test under exactly-once without the progress topic.
func withPrediction(t *testing.T, f func(t *testing.T, w *verifier)) {
	t.Helper()
	withProgress(t, false, func(t *testing.T, w *harness) {
		w.exactlyOnce, w.out.ordered = true, true
		f(t, newVerifier(w))
	})
}

// addRandom appends n records with random delays up to limit. If named is true, each record has its offset as its name.
func (l *verifier) addRandom(n int, limit time.Duration, named bool) {
	r := rand.New(rand.NewPCG(33, uint64(n)))
	for at := range n {
		name := ""
		if named {
			name = strconv.Itoa(at)
		}
		l.add(name, time.Duration(r.Int64N(int64(limit))))
	}
}

func (w *harness) segments() int {
	_, metadata, _ := w.group.committed()
	info, err := offset.Inspect(metadata)
	require.NoError(w.t, err)
	return len(info.Segments)
}

// The index has room for all records, but the budget has none for their payloads.
func TestLowMemoryStartReadsWholePartitionBeforeSending(t *testing.T) {
	const n = 10_000
	withPrediction(t, func(t *testing.T, w *verifier) {
		w.limit, w.topic.fetchTime = small, 10*time.Millisecond
		w.addRandom(n, time.Minute, false)
		w.after(time.Minute)
		w.start()
		for i := 0; len(w.offsets()) == 0; i++ {
			require.Less(t, i, 1000)
			w.after(time.Millisecond)
		}
		w.s.ask(w.s.loop(topicPartition{"a-delay", 0}), func(p *partition) bool {
			require.EqualValues(t, n, p.store.Offsets().Next(), "it has sent before it had read everything")
			return true
		})
		w.finish(time.Minute)
	})
}

// pileUpSegments fills the commit with segments: offset ranges of the completed set that have their own horizons. It restarts the
// scheduler with less memory each time, so that each rebuild stalls earlier than the last and adds a segment.
func (l *verifier) pileUpSegments() {
	l.limit, l.topic.fetchSize = small, 50
	l.addRandom(6000, 4*time.Minute, true)
	l.start()
	for i := 0; i == 0 || l.segments() < 8; i++ {
		require.Less(l.t, i, 12)
		l.crashAndRestart(2 * time.Second)
		l.limit -= small / 12
	}
}

func TestSendingContinuesDespiteFrequentCrashes(t *testing.T) {
	slow(t)
	withPrediction(t, func(t *testing.T, w *verifier) {
		w.pileUpSegments()
		for range 3 {
			before := len(w.offsets())
			w.crashAndRestart(4 * time.Second)
			require.Greater(t, len(w.offsets()), before)
		}
		w.finish(10 * time.Minute)
	})
}

// The rebuild that merges the completed set's segments does not index most pending records. They must still be delivered.
func TestRebuildThatMergesCompletedSetLosesNoPendingRecord(t *testing.T) {
	slow(t)
	for name, event := range map[string]func(w *verifier){
		"cancels": func(w *verifier) {
			for at := int64(0); at < 6000; at += 3 {
				w.cancel(strconv.FormatInt(at, 10), at)
			}
		},
		"the progress topic": func(w *verifier) { w.progress.allow(true) },
	} {
		t.Run(name, func(t *testing.T) {
			withPrediction(t, func(t *testing.T, w *verifier) {
				w.pileUpSegments()
				w.topic.change(func() { w.topic.fetchTime = 20 * time.Millisecond })
				w.crashAndRestart(0)
				merging := func(p *partition) bool { return p.store.Offsets().Merging() }
				for i := 0; !w.s.ask(w.s.loop(topicPartition{"a-delay", 0}), merging); i++ {
					require.Less(t, i, 100)
					w.after(50 * time.Millisecond)
				}
				event(w)
				w.finish(10 * time.Minute)
			})
		})
	}
}
