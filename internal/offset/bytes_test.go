package offset

import (
	"runtime"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
)

func TestSizeConstantsMatchStructSizes(t *testing.T) {
	t.Parallel()
	require.EqualValues(t, pageBytes, unsafe.Sizeof(page{}))
	require.EqualValues(t, wordsBytes, unsafe.Sizeof([pageWords]uint64{}))
	require.LessOrEqual(t, unsafe.Sizeof(segment{}), uintptr(segmentBytes))
}

// Bytes is within a quarter of the tracker's measured heap use.
func TestMemoryEstimateIsWithinAQuarterOfMeasuredHeap(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-models")
	}
	const n = 2_000_000
	cases := []struct {
		name string
		run  func(tr *Tracker)
	}{
		{"dense", func(tr *Tracker) {
			for o := range int64(n) {
				tr.Read(o, o, 1, false)
			}
		}},
		{"one in 4096", func(tr *Tracker) {
			for o := int64(17); o < 4096*20_000; o += 4096 {
				tr.Read(o, o, 1, false)
			}
		}},
		{"became sparse", func(tr *Tracker) {
			for o := range int64(n) {
				tr.Read(o, o, 1, false)
				tr.Due(o, o)
				if o%1000 != 0 {
					tr.Complete(o, o)
				}
			}
		}},
		{"many open", func(tr *Tracker) {
			for o := range int64(n) {
				tr.Read(o, o, uint64(o%3), false)
				tr.Due(o, o)
			}
		}},
		{"open in disorder", func(tr *Tracker) {
			due, at := scatter(n)
			for o := range int64(n) {
				tr.Read(o, due(o), 1, false)
			}
			for i := range at {
				o := at[int64(i)*7919%int64(len(at))]
				tr.Due(o, due(o))
			}
		}},
		{"restored", func(tr *Tracker) {
			former := New(Options{})
			for o := range int64(n) {
				former.Read(o, 1000+o, 1, false)
				if o%3 == 1 {
					former.Complete(o, 1000+o)
				}
			}
			tr.Restore(former.Snapshot())
		}},
		{"restored by due time", func(tr *Tracker) {
			pending := make([]span, n/10)
			for i := range pending {
				pending[i] = span{int64(3 * i), int64(3*i + 1)}
			}
			tr.Restore(&Set{segments: []segment{{to: n, pending: pending}}})
		}},
		{"not in the progress topic yet", func(tr *Tracker) {
			j := tr.Journal()
			j.NextWrite(4096, 0, time.Hour)
			for o := range int64(n / 20) {
				tr.Read(o, 1000+o, 1, false)
				if o%2 == 1 {
					tr.Complete(o, 1000+o)
				}
				j.Maintain()
			}
		}},
	}
	for _, c := range cases {
		before := heap()
		tr := New(Options{})
		c.run(tr)
		taken := int64(heap()) - int64(before)
		t.Logf("%s: takes %d, says %d", c.name, taken, tr.Bytes())
		require.InEpsilon(t, taken, tr.Bytes(), 0.25, c.name)
		runtime.KeepAlive(tr)
	}
}
