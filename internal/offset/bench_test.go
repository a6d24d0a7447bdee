package offset

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// BenchmarkRecord measures Read, Due and a later Complete for one record.
func BenchmarkRecord(b *testing.B) {
	for _, inFlight := range []int{1, 100, 10_000} {
		for _, lanes := range []int{1, 20} {
			b.Run(fmt.Sprintf("inFlight=%d/lanes=%d", inFlight, lanes), func(b *testing.B) {
				t := New(Options{})
				t.Read(0, 1<<50, 1, false) // stays pending, so the watermark cannot advance
				b.ReportAllocs()
				i := int64(0)
				for b.Loop() {
					i++
					lane := uint64(i % int64(lanes))
					t.Read(i, i, lane, false)
					t.Due(i, i)
					if o := i - int64(inFlight); o > 0 {
						t.Complete(o, o)
					}
				}
			})
		}
	}
}

// BenchmarkScattered measures Read, Due and Complete with random delays and ten million offsets above the watermark.
func BenchmarkScattered(b *testing.B) {
	const window = 10_000_000
	t := New(Options{})
	r := rand.New(rand.NewPCG(1, 2))
	order := make([]int64, window)
	for i := range order {
		order[i] = int64(i)
	}
	r.Shuffle(window, func(i, j int) { order[i], order[j] = order[j], order[i] })
	b.ReportAllocs()
	var base int64
	i := window
	for b.Loop() {
		if i == window {
			b.StopTimer()
			base, i = t.Next(), 0
			for o := range int64(window) {
				t.Read(base+o, 1<<60, 1, false)
			}
			t.lastDue = noKey
			b.StartTimer()
		}
		o := base + order[i]
		due := base + int64(i)
		t.Due(o, due)
		t.Complete(o, due)
		i++
	}
}

// parkedTracker returns a tracker with 300,000 records in a failing lane and 10,000 overdue ones in other lanes, spread over
// 1.5 million offsets.
func parkedTracker() *Tracker {
	t := New(Options{})
	r := rand.New(rand.NewPCG(1, 2))
	t.Read(0, 1<<50, 1, false)
	const window = 1_500_000
	parked, others := window/300_000, window/10_000
	for o := int64(1); o < window; o++ {
		lane := uint64(100 + r.IntN(50))
		if r.IntN(parked) == 0 {
			lane = 2
		}
		t.Read(o, o, lane, false)
		t.Due(o, o)
		if lane != 2 && (r.IntN(others) != 0 || o == window-1) {
			t.Complete(o, o)
		}
	}
	return t
}

func BenchmarkEncode(b *testing.B) {
	t := parkedTracker()
	commitExactly(b, t, new(memoryLog), 4096)
	b.ReportAllocs()
	for b.Loop() {
		t.Journal().Encode(4096, nil, 0)
	}
}

// BenchmarkRestore measures the rebuild of a partition in which some records are pending.
func BenchmarkRestore(b *testing.B) {
	t := parkedTracker()
	log := new(memoryLog)
	e := commitExactly(b, t, log, 4096)
	set := load(b, e, log)
	b.ReportAllocs()
	var again *Tracker
	o := t.Next()
	for b.Loop() {
		if o >= t.Next() {
			again = New(Options{Start: e.Offset})
			again.Restore(set)
			o = e.Offset
		}
		lane := uint64(100)
		if t.pending.has(o) {
			lane = 2
		}
		again.Read(o, o, lane, false)
		o++
	}
}

func BenchmarkDecode(b *testing.B) {
	t := parkedTracker()
	e := commitExactly(b, t, new(memoryLog), 4096)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Decode(e.Metadata, TopicID{}, e.Offset); err != nil {
			b.Fatal(err)
		}
	}
}
