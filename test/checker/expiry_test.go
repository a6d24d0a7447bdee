package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCheckerAllowsExpiryOnlyAfterMaxLateness(t *testing.T) {
	postpone := func(o *outcomes) {
		o.source.versions = []version{{due: o.source.due}, {o.source.due + 100, "rescheduled"}}
		o.source.copies = []logged{{offset: 9}}
	}
	expireCopy := func(o *outcomes) {
		postpone(o)
		o.letter.record.Headers = headers(ownHeaders + "dlq-name=n target-topic=a deliver-at=1790000000600 dlq-rescheduled=1 dlq-carry=v1" + expiryHeaders)
	}
	type faults struct{ deadLetters, changed, revived, undone int }
	for name, tc := range map[string]struct {
		change func(*outcomes)
		want   faults
	}{
		"after the deadline":      {func(*outcomes) {}, faults{}},
		"at the deadline":         {func(o *outcomes) { o.letter.at-- }, faults{deadLetters: 1}},
		"without max_lateness":    {func(o *outcomes) { o.source.lateness = 0 }, faults{deadLetters: 1}},
		"another reason":          {func(o *outcomes) { o.letter.record.Headers = headers("dlq-reason=LOOP") }, faults{deadLetters: 1}},
		"in the target":           {func(o *outcomes) { o.letter.topic = "a" }, faults{changed: 1}},
		"despite a timely cancel": {func(o *outcomes) { o.source.endedBy = &sourceRecord{acked: 1} }, faults{revived: 1}},
		"despite a postponement":  {postpone, faults{undone: 2}},
		"before the new deadline": {expireCopy, faults{deadLetters: 1}},
		"after the new deadline":  {func(o *outcomes) { expireCopy(o); o.letter.at += 100 }, faults{}},
	} {
		o := newOutcomes([]byte("v"))
		tc.change(&o)
		v := judgeOne(faultless(), o.source, o.letter)
		require.Equal(t, tc.want, faults{v.DeadLetters, v.Changed, v.Revived, v.Undone}, name)
		require.Equal(t, tc.want == faults{}, v.Kept(), name)
		require.Equal(t, 1, v.Expired+v.DeadLetters, name)
	}
}

func TestCheckerAllowsDeliveryAndExpiryOnlyAfterAnIncompleteSearch(t *testing.T) {
	o := newOutcomes([]byte("v"))
	r := faultless()
	require.Equal(t, 1, judgeOne(r, o.source, o.delivery, o.letter).Forbidden)
	r.kills = []time.Time{time.UnixMilli(o.delivery.at)}
	require.Equal(t, 1, judgeOne(r, o.source, o.delivery, o.letter).Forbidden)
	r.warnings.incompleteSearches = []warning{{r.kills[0], o.delivery.topic}}
	require.True(t, judgeOne(r, o.source, o.delivery, o.letter).Kept())
}

func TestCheckerDetectsDeliveryOfRecordThatWasWrittenExpired(t *testing.T) {
	r := &run{o: options{lateness: time.Second}}
	for behind, stale := range map[time.Duration]int{1500 * time.Millisecond: 0, 1501 * time.Millisecond: 1} {
		w, c := good(1)
		w.lateness = r.maxLateness(r.source()).Milliseconds()
		w.record.Headers = r.record(write{delay: 500 * time.Millisecond, behind: behind}).Headers
		c.record.Headers = expected(w)
		v := judgeOne(faultless(), w, c)
		require.Equal(t, stale, v.Stale, v)
		require.Equal(t, stale == 0, v.Kept(), v)
	}
}
