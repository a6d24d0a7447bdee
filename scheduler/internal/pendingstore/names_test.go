package pendingstore

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestDelayNameMapsToOffsetOfItsLatestPendingRecord(t *testing.T) {
	for seed := range testseed.Range(t, 4) {
		r := rand.New(rand.NewPCG(seed, 3))
		var x nameIndex
		last, live := map[string]int64{}, map[int64]bool{}
		pending := func(offset int64) bool { return live[offset] }
		first := int64(seed%4)*(1<<32-10_000) + int64(seed%4/2)<<55
		for offset := first; offset < first+40_000; offset++ {
			name := strconv.Itoa(r.IntN(10_000))
			want, known := last[name]
			scoped := Name{Name: []byte(name[:1]), Key: []byte(name[1:]), PerKey: true}
			if seed%2 == 0 {
				scoped = Name{Name: []byte(name), Key: strconv.AppendInt(nil, offset, 10)}
			}
			got := x.get(scoped, scoped.PerKey).offset
			if r.IntN(3) > 0 {
				got, last[name], live[offset] = x.swap(scoped, offset, pending).offset, offset, true
			}
			if valid := known && live[want]; valid && got != want || !valid && live[got] {
				t.Fatalf("seed %d: name %s has offset %d, want %d", seed, name, got, want)
			}
			if known && (last[name] != want || r.IntN(2) == 0) {
				delete(live, want)
			}
			if r.IntN(5000) == 0 {
				x.beginPurge()
			}
			x.purge(purgeChunk, pending)
		}
		for x.beginPurge(); x.purging > 0; {
			x.purge(purgeChunk, pending)
		}
		require.Equal(t, len(live), x.entries)
	}
}

func TestNameIndexUsesAtMost32BytesPerName(t *testing.T) {
	require.EqualValues(t, nameSlotBytes, unsafe.Sizeof(nameSlot{}))
	var x nameIndex
	for offset := range int64(300_000) {
		x.swap(Name{Name: strconv.AppendInt(nil, offset, 10)}, offset, func(int64) bool { return true })
		if offset > 50_000 && x.bytes() > 32*offset {
			t.Fatalf("%d names take %d bytes", offset, x.bytes())
		}
	}
}

func TestNameIndexDoesNotGrowWhenDelayNamesAreReused(t *testing.T) {
	var x nameIndex
	pending := func(int64) bool { return true }
	const n = 20_000
	var before int64
	for offset := range int64(2 * n) {
		if x.swap(Name{Name: strconv.AppendInt(nil, offset%n, 10)}, offset, pending); offset < n {
			before = x.bytes()
		}
	}
	for x.beginPurge(); x.purging > 0; {
		x.purge(purgeChunk, pending)
	}
	require.LessOrEqual(t, x.bytes(), before)
}
