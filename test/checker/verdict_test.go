package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestJavaPartitionerPutsSampleKeysInKnownPartitions(t *testing.T) {
	for key, want := range map[string]int32{"foobar": 6, "order-1": 10, "order-2": 3, "order-42": 0, "abc": 3} {
		require.Equal(t, want, javaPartition([]byte(key), 12), key)
	}
}

// good returns a source record and a correct delivery of it.
func good(n int) (sourceRecord, arrived) {
	src := &kgo.Record{
		Topic: "a-delay", Key: []byte("order-1"), Value: []byte("v"), Timestamp: time.UnixMilli(1_790_000_000_000),
		Headers: []kgo.RecordHeader{{Key: "x", Value: []byte{0}}, {Key: "delay-ms", Value: []byte("500")}, {Key: "target-topic", Value: []byte("a")}},
	}
	w := sourceRecord{partition: 1, offset: int64(n), due: 1_790_000_000_500, target: "a", record: src}
	c := arrived{topic: "a", partition: javaPartition(src.Key, 3), offset: int64(n), at: w.due + 2, record: &kgo.Record{
		Key: src.Key, Value: src.Value, Headers: expected(w),
	}}
	return w, c
}

func TestCheckerDetectsEachKindOfViolation(t *testing.T) {
	kill := time.UnixMilli(1_790_000_001_000)
	r := rules{kills: []time.Time{kill}, window: 2 * time.Second, murmur: javaPartition, partitions: 3}
	cases := map[string]struct {
		change func(w *sourceRecord, c *[]arrived)
		faulty func(v Result) int
	}{
		"a good run is accepted":   {func(*sourceRecord, *[]arrived) {}, nil},
		"a missing record is lost": {func(_ *sourceRecord, c *[]arrived) { *c = nil }, func(v Result) int { return v.Lost }},
		"one millisecond is early": {func(w *sourceRecord, c *[]arrived) { (*c)[0].at = w.due - 1 }, func(v Result) int { return v.Early }},
		"a changed value":          {func(_ *sourceRecord, c *[]arrived) { (*c)[0].record.Value = []byte("w") }, func(v Result) int { return v.Changed }},
		"empty instead of null":    {func(w *sourceRecord, _ *[]arrived) { w.record.Value = nil }, func(v Result) int { return v.Changed }},
		"a dropped header":         {func(_ *sourceRecord, c *[]arrived) { (*c)[0].record.Headers = (*c)[0].record.Headers[1:] }, func(v Result) int { return v.Changed }},
		"another target":           {func(_ *sourceRecord, c *[]arrived) { (*c)[0].topic = "b" }, func(v Result) int { return v.Changed }},
		"another partition":        {func(_ *sourceRecord, c *[]arrived) { (*c)[0].partition = ((*c)[0].partition + 1) % 3 }, func(v Result) int { return v.Misplaced }},
		"a copy long before a kill": {func(w *sourceRecord, c *[]arrived) {
			(*c)[0].at -= 2
			*c = append(*c, (*c)[0])
			kill = time.UnixMilli(w.due + 2001)
		}, func(v Result) int { return v.Forbidden }},
		"a copy just before a kill": {func(_ *sourceRecord, c *[]arrived) { *c = append(*c, (*c)[0]) }, func(v Result) int { return v.Forbidden }},
		"a copy with another id":    {func(_ *sourceRecord, c *[]arrived) { *c = append(*c, other((*c)[0])) }, func(v Result) int { return v.OtherID }},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			kill = time.UnixMilli(1_790_000_001_000)
			w, c := good(1)
			copies := []arrived{c}
			tc.change(&w, &copies)
			r.kills = []time.Time{kill}
			v := judge(map[int]sourceRecord{1: w}, map[int][]arrived{1: copies}, r)
			if tc.faulty == nil {
				require.True(t, v.Kept(), v)
				return
			}
			require.False(t, v.Kept(), v)
			require.NotZero(t, tc.faulty(v), v)
			require.NotEmpty(t, v.Example)
		})
	}
}

// On a busy machine commits are late, so a kill and an incomplete search repeat more than the records of the last two seconds.
func TestCheckerWidensDuplicateWindowOnlyIfCommitsWereSlow(t *testing.T) {
	for name, tc := range map[string]struct {
		commits []time.Duration // after the first delivery
		kill    time.Duration
		allowed bool
	}{
		"one commit in three seconds":  {[]time.Duration{-time.Second, time.Second}, 3 * time.Second, true},
		"two commits before the kill":  {[]time.Duration{time.Second, 2 * time.Second}, 3 * time.Second, false},
		"no commit for too long":       {[]time.Duration{-time.Second}, recovery, false},
		"the commits were not visible": {nil, 3 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, c := good(1)
			sent, from := time.UnixMilli(c.at), topicPartition{w.record.Topic, w.partition}
			r := rules{kills: []time.Time{sent.Add(tc.kill)}, commits: commitTimes{}, window: 2 * time.Second, murmur: javaPartition, partitions: 3}
			r.warnings.incompleteSearches = []warning{{r.kills[0], c.topic}}
			again := c
			again.at = r.kills[0].UnixMilli()
			for _, after := range tc.commits {
				r.commits[from] = append(r.commits[from], sent.Add(after))
			}
			v := judge(map[int]sourceRecord{1: w}, map[int][]arrived{1: {c, again}}, r)
			require.Equal(t, tc.allowed, v.Kept(), v)
		})
	}
}

func other(c arrived) arrived {
	r := *c.record
	r.Headers = append([]kgo.RecordHeader(nil), r.Headers...)
	r.Headers[len(r.Headers)-2].Value = []byte("a-delay/9/9/9")
	c.record = &r
	return c
}

func TestCheckerDetectsOutOfOrderDelivery(t *testing.T) {
	want, got := map[int]sourceRecord{}, map[int][]arrived{}
	for n := range 3 {
		w, c := good(n)
		c.offset = int64(10 - n)
		want[n], got[n] = w, []arrived{c}
	}
	v := judge(want, got, rules{murmur: javaPartition, partitions: 3})
	require.Equal(t, 2, v.Disordered, fmt.Sprint(v))
}

func TestCheckerLetsOnlyUnnamedRecordsPassNamedOnesThatWaited(t *testing.T) {
	for _, c := range []struct {
		named      [2]bool
		late       int64
		disordered int
	}{{[2]bool{true, false}, 1000, 0}, {[2]bool{true, false}, 999, 1}, {[2]bool{true, true}, 1000, 1}, {[2]bool{false, true}, 1000, 1}} {
		want, got := map[int]sourceRecord{}, map[int][]arrived{}
		for n, named := range c.named {
			w, a := good(n)
			if named {
				w.record.Headers = append(w.record.Headers, kgo.RecordHeader{Key: nameHeader, Value: []byte("close")})
			}
			a.offset, a.at = int64(10-n), w.due+c.late
			want[n], got[n] = w, []arrived{a}
		}
		var v Result
		v.order(want, got)
		require.Equal(t, c.disordered, v.Disordered, c)
	}
}

// Records without a key have no guaranteed order: after a crash, the next process may choose another partition for one.
func TestCheckerIgnoresOrderOfKeylessRecords(t *testing.T) {
	want, got := map[int]sourceRecord{}, map[int][]arrived{}
	for n := range 2 {
		w, c := good(n)
		c.offset = int64(10 - n)
		want[n], got[n] = w, []arrived{c}
	}
	want[0].record.Key, got[0][0].record.Key = nil, nil
	v := judge(want, got, rules{murmur: javaPartition, partitions: 3})
	require.True(t, v.Kept(), v)
}

func TestCheckerFailsIfMemoryIsTooHighOrRequiredMetricIsZero(t *testing.T) {
	r := &run{o: options{resident: 100, used: "recalled"}, procs: []*process{{usage: usage{resident: 100 << 20, used: 0}}, {usage: usage{resident: 1 << 20, used: 2}}}}
	var v Result
	r.checkUsage(&v)
	require.True(t, v.Kept(), v)

	v = Result{}
	r.procs[0].usage.resident = 101 << 20
	r.procs[1].usage.used = 0
	r.checkUsage(&v)
	require.Equal(t, 1, v.Fat)
	require.Equal(t, 1, v.Unused)
	require.False(t, v.Kept(), v)
}

func TestMetricLookupMatchesWholeMetricNameNotPrefix(t *testing.T) {
	text := "VmHWMs:\t 7 kB\nVmHWM:\t  2048 kB\n# HELP a_total Something.\na_total 3\na_total_more 4\n"
	require.EqualValues(t, 2048, metricValue(text, "VmHWM:"))
	require.EqualValues(t, 3, metricValue(text, "a_total"))
	require.Zero(t, metricValue(text, "a"))
}
