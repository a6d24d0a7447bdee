package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCheckerCountsDeliveredCopiesWhoseOriginalKafkaDeleted(t *testing.T) {
	var l sourceLog
	want, got := map[int]sourceRecord{}, map[int][]arrived{}
	for n := range 3 {
		w, c := good(n)
		want[n], got[n] = w, []arrived{c}
	}
	first := want[0]
	from := topicPartition{first.record.Topic, first.partition}
	l.add(0, &kgo.Record{Offset: 7, Timestamp: first.record.Timestamp.Add(200 * time.Millisecond), Headers: []kgo.RecordHeader{text(carryHeader, "v1")}})
	l.started(from, logged{1, first.due - 1})
	l.started(from, logged{0, first.due}) // An older log start offset, as a lagging new leader reports it.
	l.started(from, logged{2, first.due + 1})
	l.annotate(want)
	v := judge(want, got, rules{murmur: javaPartition, partitions: 3})
	require.True(t, v.Kept(), v)
	require.Equal(t, [3]int64{1, 1, 200}, [3]int64{int64(v.Copies), int64(v.Outlived), v.OldestMS})

	delete(got, 0)
	v = judge(want, got, rules{murmur: javaPartition, partitions: 3})
	require.Equal(t, 1, v.Lost)
	require.Zero(t, v.Outlived)
	require.Regexp(t, `delay-id a-delay/1/0/1790000000000, .*copied to 7 .*original deleted`, v.details)
}

func TestCheckerAllowsDuplicatesOnlyAfterOutageInAtLeastOnce(t *testing.T) {
	w, c := good(1)
	for name, tc := range map[string]struct {
		o       options
		killed  bool
		allowed bool
	}{
		"at-least-once after a kill":   {options{delivery: atLeastOnce}, true, false},
		"at-least-once with cuts":      {options{delivery: atLeastOnce, cuts: 1}, false, true},
		"at-least-once without faults": {options{delivery: atLeastOnce}, false, false},
		"exactly-once":                 {options{delivery: exactlyOnce, cuts: 1, freezes: 1, restarts: 1}, true, false},
	} {
		r := &run{o: tc.o}
		for range tc.o.cuts {
			r.faults.outage(time.UnixMilli(c.at))
		}
		if tc.killed {
			r.kills = []time.Time{time.UnixMilli(c.at)}
		}
		v := judge(map[int]sourceRecord{1: w}, map[int][]arrived{1: {c, c}}, r.rules())
		require.Equal(t, tc.allowed, v.Kept(), name)
		require.Equal(t, 1, v.Allowed+v.Forbidden, name)
	}
}

func TestCheckerDetectsLostDuplicateOrAlteredDeadLetters(t *testing.T) {
	letter := func(reason, offset string) arrived {
		_, c := good(1)
		c.topic, c.record.Headers = "a-dlq", []kgo.RecordHeader{
			text("x", "\x00"), text("delay-ms", "500"), text("target-topic", "a"), text(reasonHeader, expired),
			text("dlq-reason", reason), text("dlq-detail", "why"), text("dlq-time", "1"),
			text("original-topic", "a-delay"), text("original-partition", "1"), text("original-offset", offset),
		}
		return c
	}
	verdict := func(w sourceRecord, copies ...arrived) Result {
		return judge(map[int]sourceRecord{1: w}, map[int][]arrived{1: copies}, rules{murmur: javaPartition, partitions: 3})
	}
	valid, sent := good(1)
	bad, _ := good(1)
	bad.target, bad.record.Headers = "a-dlq", append(bad.record.Headers, text(reasonHeader, expired))
	right := letter(expired, "1")
	require.True(t, verdict(bad, right).Kept())
	require.Equal(t, 1, verdict(bad).Lost)
	require.Equal(t, 1, verdict(bad, right, right).Forbidden)
	require.Equal(t, 1, verdict(bad, sent).Changed)
	require.Equal(t, 1, verdict(bad, letter(exhausted, "1")).Changed)
	require.Equal(t, 1, verdict(bad, letter(expired, "7")).Changed, "the offset of a copy")
	require.Equal(t, 1, verdict(valid, right).DeadLetters)
}
