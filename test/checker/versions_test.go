package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCheckerDetectsUndoneEarlyOrDuplicatedReschedules(t *testing.T) {
	type delivery struct{ due, at int64 } // ms after the first due time
	type faults struct{ undone, early, changed, twice, revived int }
	const postponed = 60_000
	cases := map[string]struct {
		outcome    string
		deliveries []delivery
		killed     bool  // just after the first due time
		cancelled  int64 // when a cancel was acknowledged; 0: never
		want       faults
	}{
		"confirmed and kept":             {outcome: "rescheduled", deliveries: []delivery{{postponed, postponed}}},
		"early for the new time":         {outcome: "rescheduled", deliveries: []delivery{{postponed, 5}}, want: faults{early: 1}},
		"sent at the old time":           {outcome: "rescheduled", deliveries: []delivery{{0, 5}}, want: faults{undone: 2}},
		"sent at both times":             {outcome: "rescheduled", deliveries: []delivery{{0, 5}, {postponed, postponed}}, want: faults{undone: 1, twice: 1}},
		"sent before a kill, then again": {outcome: "rescheduled", deliveries: []delivery{{0, 5}, {postponed, postponed}}, killed: true},
		"sent only before a kill":        {outcome: "rescheduled", deliveries: []delivery{{0, 5}}, killed: true, want: faults{undone: 1}},
		"unconfirmed, old time":          {outcome: "not_confirmed", deliveries: []delivery{{0, 5}}},
		"unconfirmed, new time":          {outcome: "not_confirmed", deliveries: []delivery{{postponed, postponed}}},
		"unconfirmed, both times":        {outcome: "not_confirmed", deliveries: []delivery{{0, 5}, {postponed, postponed}}, want: faults{twice: 1}},
		"denied but applied":             {outcome: "already_sent", deliveries: []delivery{{postponed, postponed}}, want: faults{undone: 2}},
		"a time that nobody asked for":   {deliveries: []delivery{{7, 9}}, want: faults{changed: 1}},
		"cancelled before the new time":  {outcome: "rescheduled", deliveries: []delivery{{postponed, postponed}}, cancelled: 100, want: faults{revived: 1}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			w, _ := good(0)
			w.versions = []version{{due: w.due}, {w.due + postponed, tc.outcome}}
			if tc.cancelled > 0 {
				w.endedBy = &sourceRecord{acked: w.due + tc.cancelled}
			}
			r := rules{window: time.Second, murmur: javaPartition, partitions: 3}
			if tc.killed {
				r.kills = []time.Time{time.UnixMilli(w.due + 10)}
			}
			var got []arrived
			for _, d := range tc.deliveries {
				sent, c := good(0)
				sent.due += d.due
				c.at, c.record.Headers = w.due+d.at, expected(sent)
				got = append(got, c)
			}
			v := judge(map[int]sourceRecord{0: w}, map[int][]arrived{0: got}, r)
			require.Equal(t, tc.want, faults{v.Undone, v.Early, v.Changed, v.Forbidden, v.Revived}, v)
			require.Equal(t, tc.want == faults{}, v.Kept(), v)
		})
	}
}
