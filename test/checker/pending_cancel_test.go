package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// answer returns an answer that comes some ms after the record's due time, from a command that selects only that time.
func answer(w sourceRecord, outcome string, after int64) cancelAnswer {
	filter := cancelFilter{time.UnixMilli(w.due), time.UnixMilli(w.due + 1), []string{w.target}}
	return cancelAnswer{changeResult{Outcome: outcome}, filter, w.due + after}
}

func TestCheckerDetectsFalseAnswersOfPendingCancel(t *testing.T) {
	type faults struct{ untrue, lost int }
	for name, tc := range map[string]struct {
		outcomes         string
		answered, killed int64 // ms after the due time; the record arrives at 2
		arrives, byName  bool
		outage           bool
		want             faults
	}{
		"cancelled and withheld":          {outcomes: "cancelled"},
		"cancelled, then sent":            {outcomes: "cancelled", arrives: true, want: faults{untrue: 1}},
		"sent, then cancelled":            {outcomes: "cancelled", answered: 9, arrives: true, want: faults{untrue: 1}},
		"sent, killed, then cancelled":    {outcomes: "cancelled", answered: 9, killed: 5, arrives: true},
		"a later kill excuses nothing":    {outcomes: "cancelled", answered: 9, killed: 10, arrives: true, want: faults{untrue: 1}},
		"overdue in an outage":            {outcomes: "cancelled", answered: 9, outage: true, arrives: true},
		"not yet due in an outage":        {outcomes: "cancelled", answered: -1, outage: true, arrives: true, want: faults{untrue: 1}},
		"already sent":                    {outcomes: "already_sent", answered: 2, arrives: true},
		"sent only after the answer":      {outcomes: "already_sent", answered: 1, arrives: true, want: faults{untrue: 1}},
		"never sent":                      {outcomes: "already_sent", want: faults{untrue: 1, lost: 1}},
		"cancelled by name, not sent":     {outcomes: "already_sent", byName: true, want: faults{untrue: 1}},
		"unconfirmed and sent":            {outcomes: "not_confirmed", arrives: true},
		"unconfirmed and withheld":        {outcomes: "not_confirmed"},
		"not found, cancelled by name":    {outcomes: "not_found", byName: true},
		"not found after another command": {outcomes: "not_confirmed not_found"},
		"not found, but pending":          {outcomes: "not_found", arrives: true, want: faults{untrue: 1}},
		"an unknown outcome":              {outcomes: "rescheduled", arrives: true, want: faults{untrue: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			w, c := good(1)
			for outcome := range strings.FieldsSeq(tc.outcomes) {
				w.answers = append(w.answers, answer(w, outcome, tc.answered))
			}
			if tc.byName {
				w.endedBy = &sourceRecord{acked: w.due}
			}
			r := faultless()
			if tc.killed > 0 {
				r.kills = []time.Time{time.UnixMilli(w.due + tc.killed)}
			}
			if tc.outage {
				r.outages = []outage{{time.UnixMilli(w.due - 100), time.UnixMilli(w.due)}}
			}
			var copies []arrived
			if tc.arrives {
				copies = append(copies, c)
			}
			v := judgeOne(r, w, copies...)
			require.Equal(t, tc.want, faults{v.FalseAnswers, v.Lost}, v)
			require.Equal(t, tc.want == faults{}, v.Kept(), v)
		})
	}
}

func TestCheckerDetectsCancelOutsideItsFilter(t *testing.T) {
	for name, change := range map[string]func(*sourceRecord){
		"due before":     func(w *sourceRecord) { w.due-- },
		"due after":      func(w *sourceRecord) { w.due++ },
		"another target": func(w *sourceRecord) { w.target = "b" },
	} {
		w, _ := good(1)
		w.answers = []cancelAnswer{answer(w, "cancelled", 0)}
		change(&w)
		require.Equal(t, 1, judgeOne(faultless(), w).FalseAnswers, name)
	}
}

func TestCheckerRejectsAnswerForUnknownPosition(t *testing.T) {
	var l sourceLog
	require.ErrorContains(t, l.addCancels(nil, []cancelAnswer{{changeResult: changeResult{Position: "a-delay/1/7"}}}), "a-delay/1/7")
}
