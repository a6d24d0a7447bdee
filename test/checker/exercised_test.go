package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRunFailsUnlessItExercisedWhatItsFlagsAskFor(t *testing.T) {
	o := options{retryLateness: time.Second, pendingCancels: 1, varied: true, replay: true}
	all := variety{true, true, true, [...]bool{true, true, true, true, true}}
	for name, omit := range map[string]func(*Result){
		"expiry":                func(v *Result) { v.Expired = 0 },
		"a confirmed cancel":    func(v *Result) { v.CancelAnswers = answerCounts{NotConfirmed: 1} },
		"a null value":          func(v *Result) { v.arrived.null = false },
		"an empty value":        func(v *Result) { v.arrived.empty = false },
		"a large value":         func(v *Result) { v.arrived.large = false },
		"a codec in the source": func(v *Result) { v.written.codecs[3] = false },
		"a compressed delivery": func(v *Result) { clear(v.arrived.codecs[1:]) },
		"a null replay":         func(v *Result) { v.replayed.null = false },
		"an empty replay":       func(v *Result) { v.replayed.empty = false },
	} {
		v := Result{Expired: 1, CancelAnswers: answerCounts{Cancelled: 1}, written: all, arrived: all, replayed: all}
		v.checkExercised(o)
		require.True(t, v.Kept(), v)
		omit(&v)
		v.checkExercised(options{})
		require.True(t, v.Kept(), "no flag asks for %s", name)
		v.checkExercised(o)
		require.False(t, v.Kept(), name)
	}
}

func TestRecordsHaveEveryKindOfValueAndKeepTheirNumbers(t *testing.T) {
	o, err := parse(strings.Fields("-seed 1 -n 200 -named 0.3 -cancel 0.5 -varied -pending-cancels 1 -backlog 10"))
	require.NoError(t, err)
	r := &run{o: o, id: "id"}
	var seen variety
	numbers := map[int]bool{}
	for _, w := range plan(o) {
		rec := r.record(w)
		require.Equal(t, w.number, r.number(rec))
		require.False(t, numbers[w.number])
		numbers[w.number] = true
		if !w.cancel {
			seen.add(rec)
		}
	}
	require.True(t, seen.null && seen.empty && seen.large, "%+v", seen)
}

func TestFlagsThatCannotBeExercisedAreRejected(t *testing.T) {
	for _, args := range []string{"-pending-cancels -1", "-pending-cancels 1 -pin", "-lateness -1s", "-retry-lateness 1s", "-replay -attach a -group g -rate 1"} {
		_, err := parse(strings.Fields(args))
		require.ErrorContains(t, err, strings.Fields(args)[0])
	}
}
