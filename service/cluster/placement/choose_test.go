package placement

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// run is some consecutive records with different keys.
type run struct {
	keys   int
	by     delay.Partitioner
	count  int32  // the partition count at that time; 0: 12
	header string // makes them our own
}

func others(keys int, by delay.Partitioner) run { return run{keys: keys, by: by} }
func ours(keys int, by delay.Partitioner) run {
	return run{keys: keys, by: by, header: delay.HeaderDelayID}
}

func (r run) with(partitions int32) run {
	r.count = partitions
	return r
}

// sampleOf returns the sample of a topic with 12 partitions. In that topic, the partitioners differ on each of its keys.
func sampleOf(runs ...run) *Sample {
	s := &Sample{Partitions: 12}
	n := int64(0)
	for _, r := range runs {
		if r.count == 0 {
			r.count = s.Partitions
		}
		for added := 0; added < r.keys; n++ {
			key := fmt.Appendf(nil, "order-%d", n)
			places := map[int32]bool{}
			for _, name := range Partitioners() {
				places[rule{name, s.Partitions}.partition(key)] = true
			}
			if len(places) < len(Partitioners()) {
				continue
			}
			rec := delay.Record{Key: key, Partition: r.by.Place("", nil).Partition(key, r.count), Timestamp: n}
			if r.header != "" {
				rec.Headers = []delay.Header{{Key: []byte(r.header), Value: []byte("x")}}
			}
			s.Add(&rec)
			added++
		}
	}
	return s
}

func TestChoiceFollowsProofThenOwnRecordsThenMurmur2(t *testing.T) {
	const murmur2, crc32, fnv1a = delay.Murmur2, delay.CRC32, delay.FNV1a
	for name, tt := range map[string]struct {
		runs          []run
		current, want delay.Partitioner
		because       string
	}{
		"an empty topic":                       {nil, murmur2, murmur2, "no keys of other producers"},
		"one test record":                      {[]run{others(1, crc32)}, murmur2, murmur2, "no partitioner is proved by 1 sampled key"},
		"one key too few":                      {[]run{others(6, crc32)}, murmur2, murmur2, "no partitioner is proved"},
		"a proof of crc32":                     {[]run{others(7, crc32)}, murmur2, crc32, "explains all 7"},
		"a proof of fnv1a":                     {[]run{others(7, fnv1a)}, murmur2, fnv1a, "explains all 7"},
		"mixed producers":                      {[]run{others(100, crc32), others(5, fnv1a)}, murmur2, murmur2, "no partitioner is proved"},
		"added partitions":                     {[]run{others(50, crc32).with(8), others(5, crc32)}, murmur2, crc32, "explains all 55"},
		"a topic that had one partition":       {[]run{others(50, crc32).with(1), others(20, crc32)}, murmur2, crc32, "explains all 70"},
		"31 keys against ours":                 {[]run{others(31, crc32), ours(1, murmur2)}, murmur2, murmur2, "takes over at 32"},
		"32 keys against ours":                 {[]run{others(32, crc32), ours(200, murmur2)}, murmur2, crc32, "explains all 32"},
		"31 keys against our replay":           {[]run{others(31, crc32), {keys: 1, header: delay.HeaderReplayedFrom}}, murmur2, murmur2, "takes over"},
		"31 keys against our switch":           {[]run{others(31, fnv1a), ours(5, crc32)}, murmur2, crc32, "takes over"},
		"a restart with one of our records":    {[]run{ours(1, crc32)}, murmur2, crc32, "newest records there show it"},
		"a restart soon after a switch":        {[]run{ours(200, murmur2), ours(7, fnv1a)}, murmur2, fnv1a, "newest records there show it"},
		"a restart after added partitions":     {[]run{ours(32, crc32).with(8)}, murmur2, crc32, "newest records there show it"},
		"another member's switch":              {[]run{ours(50, fnv1a), ours(32, crc32)}, fnv1a, crc32, "newest records there show it"},
		"a switched topic that is empty again": {nil, crc32, crc32, "no keys of other producers"},
		"one stray record":                     {[]run{others(100, crc32), others(1, murmur2), ours(9, crc32)}, crc32, crc32, ""},
		"Java after a test client":             {[]run{others(10, crc32), ours(50, crc32), others(3, murmur2)}, crc32, murmur2, "no longer proved"},
		"the same, and a restart":              {[]run{others(10, crc32), ours(50, crc32), others(3, murmur2)}, murmur2, murmur2, "no longer proved"},
		"Java among three":                     {[]run{others(50, crc32), others(20, fnv1a), others(20, murmur2)}, crc32, murmur2, "no longer proved"},
		"sarama beside librdkafka":             {[]run{others(50, crc32), others(50, fnv1a)}, crc32, crc32, "no partitioner is proved"},
		"partitions that were added twice": {
			[]run{others(300, crc32).with(5), others(300, crc32).with(7), others(300, crc32)}, crc32, crc32, "no partitioner is proved",
		},
	} {
		got := sampleOf(tt.runs...).Choose(tt.current)
		require.Equal(t, Name(tt.want), Name(got.Partitioner), "%s: %s", name, got.Because)
		require.Contains(t, got.Because, tt.because, name)
	}
}

func TestRepeatedAndEmptyKeysProveNothing(t *testing.T) {
	s := Sample{Partitions: 12}
	for i := range int32(100) {
		s.Add(&delay.Record{Key: []byte("k"), Partition: rule{"crc32", 12}.partition([]byte("k"))})
		s.Add(&delay.Record{Key: []byte{}, Partition: i % 12})
		s.Add(&delay.Record{Partition: i % 12})
	}
	require.Equal(t, Evidence{Keys: 1, Explained: true, Partitioner: delay.CRC32}, s.Choose(delay.Murmur2).Others)
}

func TestKeysProveOnlyThePartitionerThatPlacedThem(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 2))
	for range 5000 {
		count := 2 + r.Int32N(48)
		by := delay.Partitioner(r.IntN(3))
		before := count
		if r.IntN(2) == 0 {
			before = 1 + r.Int32N(count)
		}
		var known, custom []hashed
		for i := range 1 + r.IntN(60) {
			key := fmt.Appendf(nil, "order-%d-%d", r.Uint32(), i)
			known = append(known, hashOf(key, by.Place("", nil).Partition(key, []int32{before, count}[r.IntN(2)])))
			custom = append(custom, hashOf(key, r.Int32N(count)))
		}
		got := explain(known, count)
		require.True(t, got.Explained)
		if got.Proved || before == count && len(known) >= 23 {
			require.Equal(t, Evidence{len(known), true, true, by}, got, "%d, then %d partitions", before, count)
		}
		require.False(t, explain(custom, count).Proved)
	}
}
