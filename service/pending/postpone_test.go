package pending

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func TestPostponementWarnsIfSchedulerRefusesOtherRecords(t *testing.T) {
	const otherRefusals, otherDues = 1 << 32, 1
	for name, c := range map[string]struct {
		differs  uint64
		extended bool
		after    time.Duration
		warns    bool
	}{
		"other refusals":          {differs: otherRefusals, after: 3 * time.Hour, warns: true},
		"other refusals, marked":  {differs: otherRefusals, extended: true, after: 3 * time.Hour, warns: true},
		"other refusals, earlier": {differs: otherRefusals, after: time.Hour},
		"same rules":              {after: 3 * time.Hour},
		"same rules, marked":      {extended: true, after: 3 * time.Hour},
		"other due times, marked": {differs: otherDues, extended: true, after: 3 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, testkafka.Fake(t), nil)
			tracker := offset.New(offset.Options{TopicID: f.id(), Nonce: 1, Fingerprint: f.sources.Of(f.topic).Fingerprint ^ c.differs})
			if c.extended {
				tracker.MarkExtended()
			}
			f.own().Tracker = tracker
			f.commit(tracker)
			due := time.Now().Add(2 * time.Hour).Format(time.RFC3339)
			for _, name := range []string{"first", "second"} {
				f.produce(f.record(name, name, "delay-name", name, "target-topic", "orders", "deliver-at", due))
			}

			for _, outcome := range []Outcome{WouldChange, Rescheduled} {
				plan := f.plan(Change{Action: Reschedule, All: true, Limit: 1, Due: time.Now().Add(c.after), DryRun: outcome == WouldChange})
				notes := strings.Join(plan.Basis.Notes, "\n")
				require.Equal(t, c.warns, strings.Contains(notes, "1 of the 1 matches may be dead-lettered"), notes)
				results, _ := f.apply(plan)
				require.Equal(t, outcome, results[0].Outcome, results[0].Detail)
				require.Equal(t, c.warns, strings.Contains(results[0].Detail, "its own max_delay"), results[0].Detail)
			}
		})
	}
}

func TestListWarnsThatSchedulerWithOtherRulesMayAcceptRefusedRecord(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	notes := func(differs uint64) string {
		f.commit(offset.New(offset.Options{TopicID: f.id(), Fingerprint: f.sources.Of(f.topic).Fingerprint ^ differs}))
		l, err := f.List(t.Context(), Query{}, nil)
		require.NoError(t, err)
		return strings.Join(l.Basis.Notes, "\n")
	}
	f.produce(f.delayed("", "valid", time.Hour))
	require.Empty(t, notes(1<<32))

	f.produce(f.delayed("", "renewal", 365*day))

	require.Empty(t, notes(0))
	require.Contains(t, notes(1<<32), "may accept a record that is shown as invalid")
}
