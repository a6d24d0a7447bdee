package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// entry is a test case's source record and its expected outcome.
type entry struct {
	header, name string
	acked        int64 // ms after the due time, which all records share
	partition    int32
	arrives      bool
	change       func(*arrived)
}

func judged(log []entry) Result {
	want, got := map[int]sourceRecord{}, map[int][]arrived{}
	for i, e := range log {
		n := len(log) - i // Number the records backwards: the check must order them by offset.
		w, c := good(i)
		w.partition, w.acked = e.partition, w.due+e.acked
		c.record.Headers = expected(w)
		if e.header != "" {
			w.record.Headers = append(w.record.Headers, kgo.RecordHeader{Key: e.header, Value: []byte(e.name)})
		}
		if e.change != nil {
			e.change(&c)
		}
		want[n] = w
		if e.arrives {
			got[n] = []arrived{c}
		}
	}
	link(want)
	return judge(want, got, rules{murmur: javaPartition, partitions: 3})
}

func TestCheckerDetectsMishandledCancels(t *testing.T) {
	named := func(name string, acked int64) entry { return entry{header: nameHeader, name: name, acked: acked} }
	cancel := func(name string, acked int64) entry { return entry{header: cancelHeader, name: name, acked: acked} }
	sent := func(e entry) entry { e.arrives = true; return e }
	changed := func(e entry, change func(*arrived)) entry { e.change = change; return sent(e) }
	a := named("a", -500)
	type faults struct{ lost, revived, leaked, early int }
	cases := map[string]struct {
		log  []entry
		want faults
	}{
		"cancelled in time and withheld":         {[]entry{a, cancel("a", -1)}, faults{}},
		"cancelled in time but delivered":        {[]entry{sent(a), cancel("a", -1)}, faults{revived: 1}},
		"cancelled at the due time and withheld": {[]entry{a, cancel("a", 0)}, faults{}},
		"cancelled at the due time and sent":     {[]entry{sent(a), cancel("a", 0)}, faults{}},
		"cancelled late and sent early":          {[]entry{changed(a, func(c *arrived) { c.at -= 3 }), cancel("a", 9)}, faults{early: 1}},
		"replaced in time but delivered":         {[]entry{sent(a), sent(named("a", -1))}, faults{revived: 1}},
		"the replacement is missing":             {[]entry{a, named("a", -1)}, faults{lost: 1}},
		"only the end of a chain is delivered":   {[]entry{a, a, sent(a)}, faults{}},
		"the middle of a chain is delivered":     {[]entry{a, sent(a), cancel("a", -1)}, faults{revived: 1}},
		"a cancelled replacement revives":        {[]entry{sent(a), a, cancel("a", -1)}, faults{revived: 1}},
		"a late second cancel excuses nothing":   {[]entry{sent(a), cancel("a", -1), cancel("a", 9)}, faults{revived: 1}},
		"a cancel before the record":             {[]entry{cancel("a", -600), a}, faults{lost: 1}},
		"a cancel of another name":               {[]entry{a, cancel("b", -1)}, faults{lost: 1}},
		"a cancel in another partition":          {[]entry{a, {header: cancelHeader, name: "a", acked: -1, partition: 1}}, faults{lost: 1}},
		"unnamed records replace nothing":        {[]entry{{acked: -500}, sent(entry{acked: -1})}, faults{lost: 1}},
		"a forwarded cancel":                     {[]entry{sent(cancel("a", -1))}, faults{leaked: 1}},
		"a forwarded name": {[]entry{changed(a, func(c *arrived) {
			c.record.Headers = append(c.record.Headers, kgo.RecordHeader{Key: nameHeader})
		})}, faults{leaked: 1}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			v := judged(tc.log)
			require.Equal(t, tc.want, faults{v.Lost, v.Revived, v.Leaked, v.Early}, v)
			require.Equal(t, tc.want == faults{}, v.Kept(), v)
		})
	}
}

func TestGeneratedWorkloadCancelsBeforeAndAfterDueTime(t *testing.T) {
	o := options{targets: 1, seed: 1, records: 10_000, rate: 1000, partitions: 4, delay: time.Minute, named: 0.5, cancelled: 0.9}
	writes := plan(o)
	require.Equal(t, writes, plan(o))
	require.True(t, slices.IsSortedFunc(writes, func(a, b write) int { return int(a.at - b.at) }))

	type name struct {
		partition int32
		text      string
	}
	latest, texts := map[name]write{}, map[string]bool{}
	var named, ended, chained, wellBefore, justBefore, after int
	for _, w := range writes {
		if !w.named && !w.cancel {
			continue
		}
		require.NotNil(t, w.key())
		key := name{javaPartition(w.key(), 4), string(w.name(4))}
		victim, found := latest[key]
		latest[key], texts[key.text] = w, true
		if w.named {
			named++
		}
		require.Equal(t, w.number != w.first, found, "exactly the cancels and replacements have a victim")
		if !found {
			continue
		}
		ended++
		if victim.number != victim.first {
			chained++
		}
		switch left := victim.at + victim.delay - w.at; {
		case left < 0:
			after++
		case left <= closeCall:
			justBefore++
		default:
			wellBefore++
		}
	}
	require.InDelta(t, 5000, len(latest), 200)
	require.InDelta(t, 0.9, float64(ended)/float64(named), 0.02)
	require.Less(t, len(texts), len(latest), "some names are used in two partitions")
	require.Greater(t, min(chained, wellBefore, justBefore, after), 200)
}

func TestInvalidCancelWorkloadFlagsAreRejected(t *testing.T) {
	for _, args := range [][]string{{"-named", "90"}, {"-cancel", "0.9"}, {"-transaction", "1s"}, {"-named", "1", "-transaction", "1s", "-rate", "10"}} {
		_, err := parse(args)
		require.Error(t, err, args)
	}
}
