package runner

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

const month = 30 * 24 * time.Hour

func monthlyFrom(start int64) func(*spec.Definition) {
	return func(d *spec.Definition) { d.Every, d.Start = month, start }
}

func TestFirstRun(t *testing.T) {
	with := func(start int64, every time.Duration, missed spec.Missed) delay.Outgoing {
		return tick("a", func(d *spec.Definition) { d.Start, d.Every, d.Missed = epoch+start, every, missed })
	}
	from := func(start int64) delay.Outgoing { return with(start, month, "") }
	cron := func(start int64) delay.Outgoing {
		return tick("a", func(d *spec.Definition) { d.Every, d.Cron, d.Start = 0, "@hourly", epoch+start })
	}
	const hour, day = 3_600_000, 86_400_000
	until := func(start, end int64) delay.Outgoing {
		return tick("a", monthlyFrom(epoch+start), func(d *spec.Definition) { d.End = epoch + end })
	}
	pausedFrom := func(start int64) delay.Outgoing { return tick("a", monthlyFrom(epoch+start), paused) }
	deletion := spec.Tombstone("", "a")
	// All records are appended at the epoch, which is a full hour. The times are relative to it.
	for name, tt := range map[string]struct {
		log                   []delay.Outgoing
		began, committed, now int64
		want                  []int64
	}{
		"a minute old":              {log: []delay.Outgoing{with(-60_000, time.Hour, "")}, want: []int64{-60_000}},
		"older":                     {log: []delay.Outgoing{with(-60_001, 23*time.Hour, "")}},
		"monthly, a day old":        {log: []delay.Outgoing{from(-day), from(-day)}, want: []int64{-day}},
		"monthly, older":            {log: []delay.Outgoing{from(-day - 1)}},
		"a whole period old":        {log: []delay.Outgoing{with(-day, spec.Day, "")}},
		"late replicas":             {log: []delay.Outgoing{from(-3 * hour), from(-2 * hour), from(-5)}, want: []int64{-3 * hour}},
		"late, and re-created":      {log: []delay.Outgoing{from(-3 * hour), deletion, from(-3 * hour), deletion, from(-2 * hour)}, want: []int64{-3 * hour}},
		"re-created days later":     {log: []delay.Outgoing{from(-2 * day), deletion, from(-hour)}, want: []int64{-hour}},
		"ended long ago":            {log: []delay.Outgoing{until(-90*day, -50*day), from(-90_000)}, want: []int64{-90_000}},
		"ended in this period":      {log: []delay.Outgoing{until(-40*day, -5*day), from(-5)}},
		"ended, and continued":      {log: []delay.Outgoing{until(-30*day+1000, -day), from(1000)}, committed: 1500, want: []int64{1000}},
		"ended before its last run": {log: []delay.Outgoing{from(-40 * day), until(-40*day, -20*day), from(-5)}},
		"ended without a run":       {log: []delay.Outgoing{until(-day, -2*day), from(-5)}, want: []int64{-5}},
		"not begun":                 {log: []delay.Outgoing{from(2001), from(-5)}, want: []int64{-5}},
		"not begun, but paid":       {log: []delay.Outgoing{from(-10 * day), from(5 * day), from(-5)}},
		"not begun, paid long ago":  {log: []delay.Outgoing{until(-90*day, -50*day), from(5 * day), from(-5)}, want: []int64{-5}},
		"resumed":                   {log: []delay.Outgoing{pausedFrom(-hour), from(-hour)}},
		"resumed with a new start":  {log: []delay.Outgoing{pausedFrom(-90 * day), from(-5)}, want: []int64{-5}},
		"paused, but paid":          {log: []delay.Outgoing{from(-10 * day), pausedFrom(-10 * day), from(-5)}},
		"an operator's pause":       {log: []delay.Outgoing{byOperator(pausedFrom(5*day), "pause"), from(-5)}},
		"before the first start":    {log: []delay.Outgoing{from(-5)}, began: hour, committed: hour, now: hour, want: []int64{-5}},
		"none at the first start":   {log: []delay.Outgoing{with(-5, month, "none")}, began: hour, committed: hour, now: hour},
		"stale at the first start":  {log: []delay.Outgoing{with(-5, time.Hour, "")}, began: hour, committed: hour, now: hour},
		"just ahead":                {log: []delay.Outgoing{from(1000)}, want: []int64{1000}},
		"before the commit's time":  {log: []delay.Outgoing{from(1000)}, committed: 1500, want: []int64{1000}},
		"only the first":            {log: []delay.Outgoing{with(-25_000, 10*time.Second, "")}, want: []int64{-25_000}},
		"cron":                      {log: []delay.Outgoing{cron(-600_000)}, want: []int64{0}},
		"cron without a start":      {log: []delay.Outgoing{cron(-epoch)}},
		"replicas":                  {log: []delay.Outgoing{from(-5), from(-5), from(-3), from(900)}, want: []int64{-5}},
		"replicas ahead":            {log: []delay.Outgoing{from(900), from(300), from(1200)}, want: []int64{900}},
		"rewritten with a change":   {log: []delay.Outgoing{from(-5), with(20, 2*month, "")}, want: []int64{-5}},
		"changed before the run":    {log: []delay.Outgoing{from(900), with(-5, month, "all")}, want: []int64{900}},
		"after an invalid record":   {log: []delay.Outgoing{tick("a", invalid), from(-5)}, want: []int64{-5}},
		"deleted, and the same":     {log: []delay.Outgoing{from(-9), deletion, from(-9)}, want: []int64{-9}},
		"deleted, and a new one":    {log: []delay.Outgoing{from(-9), deletion, from(-5)}, want: []int64{-9, -5}},
		"downtime":                  {log: []delay.Outgoing{from(-5)}, committed: -1000, now: 90_000, want: []int64{-5}},
		"downtime, none":            {log: []delay.Outgoing{with(-5, month, "none")}, committed: -1000, now: 90_000},
		"downtime, a later run":     {log: []delay.Outgoing{with(-5, time.Minute, "")}, committed: -1000, now: 90_000, want: []int64{59_995}},
	} {
		t.Run(name, func(t *testing.T) {
			progress := spec.WrittenRuns{Began: epoch + tt.began, Time: epoch + tt.committed}
			var got []int64
			for range 2 { // The second runner adds none.
				table := tableOf(modelLimits, progress, logOf(tt.log...))
				for table.step != nil || table.begin(epoch+tt.now, farFuture) {
					for _, r := range table.take(batchRuns).runs {
						at, _ := strconv.ParseInt(string(delay.Find(r.Headers, delay.HeaderScheduleTime)), 10, 64)
						got = append(got, at-epoch)
					}
				}
				progress = *table.checkpoint()
			}
			require.Equal(t, tt.want, got)
		})
	}
}

func TestFirstRunPrecedesTheFirstStartAndSurvivesALostCommit(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.append(0, tick("invoice", monthlyFrom(time.Now().UnixMilli()-5000)))
		stop := f.start()
		f.await("-delay", keyIs("invoice"))
		stop()

		f.deleteCommit()
		f.start()
		f.set(0, "tick", "", "1s")
		require.Equal(f, "tick", string(f.await("-delay", keyIs("tick"))[1].Key))
	})
}

func TestFirstRunWithinAHalfWrittenStepIsSentOnce(t *testing.T) {
	for _, done := range []uint64{spec.Hash("a") - 1, spec.Hash("a")} {
		progress := spec.WrittenRuns{Time: epoch, Step: &spec.Step{Until: epoch + lead, Hash: done}}
		table := tableOf(modelLimits, progress, logOf(tick("a", monthlyFrom(epoch+1000))))
		runs := 0
		for table.step != nil || table.begin(epoch, farFuture) {
			runs += len(table.take(batchRuns).runs)
		}
		require.Equal(t, 1, runs)
	}
}

func TestRewriteThatCompactionMayHaveLeftAloneGetsNoFirstRun(t *testing.T) {
	lag := spec.CompactionLag.Milliseconds()
	for _, tt := range []struct{ offset, downtime, runs int64 }{{1, lag + 1, 0}, {1, lag - 1, 1}, {0, lag + 1, 1}} {
		log := logOf(tick("a", monthlyFrom(epoch-5)))
		log[0].Offset = tt.offset
		gap := &spec.Gap{Stop: epoch - 1000, To: epoch + tt.downtime}
		table := tableOf(modelLimits, spec.WrittenRuns{Time: epoch - 1000, Gap: gap, Offsets: &spec.Offsets{First: tt.offset}}, log)
		var runs, skipped int64
		for table.step != nil || table.begin(epoch+tt.downtime, farFuture) {
			b := table.take(batchRuns)
			runs += int64(len(b.runs))
			skipped += b.skipped
		}
		require.Equal(t, tt.runs, runs, "%+v", tt)
		require.Equal(t, 1-tt.runs, skipped, "%+v", tt)
	}
}

// The offset of a commit without Offsets stays at an invalid record for as long as its dead letter cannot be written.
func TestRecordsThatAnOlderReleaseHasReadAboveItsCommitAreFinished(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		topic := f.name + "-schedule"
		f.broker.CreateTopic(topic, 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.append(0, tick("never", invalid), tick("stopped", nil), tick("stopped", invalid), tick("invoice", monthlyFrom(time.Now().UnixMilli()-5000)))
		topics, err := testkafka.Admin(f, f.broker).ListTopics(f.Context(), topic)
		require.NoError(f, err)
		progress := spec.WrittenRuns{TopicID: offset.TopicID(topics[topic].ID).String(), Time: time.Now().UnixMilli() + spec.Notice.Milliseconds() + 1}
		f.setCommit(progress.Encode())

		f.start()
		f.set(0, "tick", "", "1s")
		for _, r := range f.await("-delay", func(r *kgo.Record) bool { return scheduleTime(r) > progress.Time+2000 }) {
			require.Equal(f, "tick", string(r.Key))
		}
	})
}

func TestLateFirstRunIsWithheldOnlyIfCompactionMayHideIt(t *testing.T) {
	const hour = 3_600_000
	for name, tt := range map[string]struct {
		offset, start, committed, compacted int64
		runs                                int
	}{
		"may be a rewrite":     {offset: 1, start: -hour, committed: -1000, compacted: 1},
		"no hole":              {start: -hour, committed: -1000, compacted: 1, runs: 1},
		"too young to compact": {offset: 1, start: -hour, committed: -1000, runs: 1},
		"after the commit":     {offset: 1, start: -hour, committed: -hour - 1, compacted: 1, runs: 1},
		"not late":             {offset: 1, start: -60_000, committed: -1000, compacted: 1, runs: 1},
	} {
		table := newTable(modelLimits, "source", spec.WrittenRuns{Time: epoch + tt.committed})
		table.hidden = hiddenRuns{writtenUpTo: epoch + tt.committed, compactedUpTo: epoch + tt.compacted}
		rec := logOf(tick("a", monthlyFrom(epoch+tt.start)))[0]
		rec.Offset = tt.offset
		require.Nil(t, table.apply(&rec, epoch))
		require.Len(t, table.firstRuns, tt.runs, name)
		require.Len(t, table.hidden.withheld, 1-tt.runs, name)
	}
}
