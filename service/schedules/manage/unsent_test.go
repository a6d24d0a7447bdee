package manage

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
)

func TestUnwrittenRunsAreCountedAsTheRunnerWillWriteThem(t *testing.T) {
	const hour, began = int64(time.Hour / time.Millisecond), 1_800_000_000_000
	const now = began + 10*hour + 1
	for name, c := range map[string]struct {
		missed      spec.Missed
		progress    spec.WrittenRuns
		lastWritten int64
		pausedAt    int64
		want        int64
	}{
		"all":                 {missed: spec.MissedAll, progress: spec.WrittenRuns{Time: began + 4*hour}, want: 6},
		"latest":              {missed: spec.MissedLatest, progress: spec.WrittenRuns{Time: began + 4*hour}, want: 1},
		"none":                {missed: spec.MissedNone, progress: spec.WrittenRuns{Time: began + 4*hour}},
		"short interruption":  {missed: spec.MissedNone, progress: spec.WrittenRuns{Time: now - 5000}, want: 1},
		"running":             {missed: spec.MissedAll, progress: spec.WrittenRuns{Time: now}},
		"written, no commit":  {missed: spec.MissedAll, progress: spec.WrittenRuns{Time: began + 4*hour}, lastWritten: began + 8*hour, want: 2},
		"step is past it":     {missed: spec.MissedAll, progress: spec.WrittenRuns{Time: began, Step: &spec.Step{Until: began + 9*hour, Hash: spec.Hash("a")}}, want: 1},
		"paused in an outage": {missed: spec.MissedAll, progress: spec.WrittenRuns{Time: began + 4*hour}, pausedAt: began + 7*hour, want: 3},
	} {
		d := spec.Definition{Name: "a", Target: "orders", Every: time.Hour, Missed: c.missed}
		v := &version{Definition: d}
		for _, since := range []int64{began, c.pausedAt} {
			if since != 0 {
				var err error
				v.timing, err = compile(d)
				require.NoError(t, err)
				v.periods = append(v.periods, period{v.timing, since})
				d.Paused = true
			}
		}
		counter := unsentCounter{
			limits: config.Schedules{}.WithDefaults(), topic: &topic{partitions: []*partition{{progress: &c.progress}}}, now: now,
			found: FoundRuns{LastWritten: map[string]int64{"a": c.lastWritten}},
		}
		changes := []*Change{{Action: Delete, replaced: []*version{v}, searched: true}}
		require.NoError(t, counter.count(t.Context(), changes))
		require.Equal(t, c.want, changes[0].Waiting, name)
	}
}

func TestPlanSearchesOnceAndSaysIfItsCountIsIncomplete(t *testing.T) {
	f := setUp(t, 2)
	var searches []map[string]string
	f.finder = func(_ context.Context, _ *config.Config, _ string, targets map[string]string) (FoundRuns, error) {
		searches = append(searches, targets)
		return FoundRuns{Pending: map[Run]PendingRun{{"a", 1}: {Due: 1}}}, errors.New("a partition has no leader")
	}
	plan := func(r Request) *Plan {
		r.By = "ann"
		p, err := f.Plan(t.Context(), r)
		require.NoError(t, err)
		return p
	}
	f.must(set("a", "b"))
	plan(setForm(Form{Every: "2h"}))
	require.Empty(t, searches)

	p := plan(Request{Action: Delete, Selection: &Selection{Targets: []string{"*"}}})
	require.Equal(t, []map[string]string{{"a": "orders", "b": "orders"}}, searches)
	require.True(t, p.CountIncomplete)
	require.Contains(t, strings.Join(p.Warnings, "\n"), "a partition has no leader")
	require.Regexp(t, "1 run is due.*is incomplete", p.Unsent().String())

	// The user confirms late, when the run has been sent.
	f.finder = func(context.Context, *config.Config, string, map[string]string) (FoundRuns, error) {
		return FoundRuns{}, nil
	}
	p.countedAt = p.countedAt.Add(-time.Minute)
	require.NoError(t, f.Apply(t.Context(), p))
	require.Zero(t, p.Changes[0].Waiting)
}
