package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/cron/calendar"
)

// These limit the search for a schedule's triggers, for which a page waits. It reads back from the end in growing windows.
const (
	shownTriggers  = 10
	triggerOffsets = 1_000_000
	triggerTimeout = 2 * time.Second
	firstWindow    = 4096
)

var errTriggersSlow = fmt.Errorf("the search took over %v", triggerTimeout)

// Overview is a schedule with the runs that operators have triggered.
type Overview struct {
	*Detail

	Triggers Triggers `json:"triggers"`
}

// Triggers has a schedule's latest triggered runs, as far as its source shows them.
type Triggers struct {
	Runs []TriggeredRun `json:"runs"` // the newest first
	// Searched says how far the search went.
	Searched string `json:"searched"`
}

// TriggeredRun is a run that an operator has sent.
type TriggeredRun struct {
	ScheduleTime time.Time      `json:"schedule_time"` // in the schedule's zone
	Position     delay.Position `json:"position"`
	Change       audit.Entry    `json:"change"`
}

// Overview is like Show, and adds the triggers. A source that cannot be read is no error: Triggers.Searched says so.
func (s *Service) Overview(ctx context.Context, topic, printed string) (*Overview, error) {
	d, err := s.Show(ctx, topic, printed)
	if err != nil {
		return nil, err
	}
	source, _ := s.config.ScheduleSource(d.Schedule.Topic)
	search := triggerSearch{service: s, source: source, name: parseName(printed), zone: time.UTC, runs: []TriggeredRun{}}
	if zone, err := calendar.Zone(d.Schedule.Zone); err == nil {
		search.zone = zone
	}
	limited, cancel := context.WithTimeoutCause(ctx, triggerTimeout, errTriggersSlow)
	defer cancel()
	err = search.run(limited)
	return &Overview{d, Triggers{Runs: search.runs[:min(len(search.runs), shownTriggers)], Searched: search.describe(err)}}, context.Cause(ctx)
}

// triggerSearch reads the partition of a source to which a schedule's runs are written.
type triggerSearch struct {
	service      *Service
	source, name string
	zone         *time.Location

	partition int32
	runs      []TriggeredRun
	offsets   int64 // the number searched, from the end
	oldest    int64 // the timestamp of the first record among those
	complete  bool
}

func (t *triggerSearch) run(ctx context.Context) error {
	all, err := t.service.admin.Bounds(ctx, t.source)
	if err != nil {
		return err
	}
	t.partition = homePartition(t.name, all)
	bounds := all[t.partition]
	first := max(bounds.Start, bounds.Stable-triggerOffsets)
	below := bounds.Stable
	for size := int64(firstWindow); below > first && len(t.runs) < shownTriggers; size *= 4 {
		from := max(below-size, first)
		if err := t.readWindow(ctx, from, below); err != nil {
			return err
		}
		below = from
	}
	t.complete = below <= bounds.Start && len(t.runs) <= shownTriggers
	return nil
}

func (t *triggerSearch) readWindow(ctx context.Context, from, below int64) error {
	var runs []TriggeredRun
	var oldest int64
	err := t.service.read(ctx, t.source, t.partition, from, below, func(rec *delay.Record) {
		if oldest == 0 {
			oldest = rec.Timestamp
		}
		if run, ok := t.runOf(rec); ok && !slices.ContainsFunc(runs, run.isCopyOf) && !slices.ContainsFunc(t.runs, run.isCopyOf) {
			runs = slices.Insert(runs[:min(len(runs), shownTriggers)], 0, run)
		}
	})
	if err != nil {
		return err
	}
	t.runs = append(t.runs, runs...)
	t.offsets += below - from
	if oldest > 0 {
		t.oldest = oldest
	}
	return nil
}

func (t *triggerSearch) runOf(rec *delay.Record) (run TriggeredRun, triggered bool) {
	if string(rec.Key) != t.name {
		return run, false
	}
	at, isRun := delay.ScheduleTime(rec)
	by := triggerOf(rec)
	if !isRun || by == nil {
		return run, false
	}
	return TriggeredRun{
		ScheduleTime: safejson.Time(at.UnixMilli()).In(t.zone), Change: t.service.maskedChanges([]audit.Entry{*by})[0],
		Position: delay.Position{Topic: t.source, Partition: t.partition, Offset: rec.Offset},
	}, true
}

// isCopyOf reports whether both records are of one trigger, as after a carry or a reschedule.
func (r TriggeredRun) isCopyOf(other TriggeredRun) bool {
	return r.Change == other.Change && r.ScheduleTime.Equal(other.ScheduleTime)
}

// describe returns Triggers.Searched for a search that ended with err.
func (t *triggerSearch) describe(err error) string {
	place := fmt.Sprintf("%s/%d", t.source, t.partition)
	since := ""
	if t.oldest > 0 {
		since = ", back to " + time.UnixMilli(t.oldest).In(t.zone).Format(runLayout)
	}
	switch {
	case err != nil && (t.offsets == 0 || !errors.Is(err, errTriggersSlow)):
		return fmt.Sprintf("%s could not be searched: %v", t.source, err)
	case len(t.runs) > shownTriggers:
		return fmt.Sprintf("these are the last %d in %s; scheduler history shows more", shownTriggers, place)
	case t.complete:
		return "searched all that Kafka keeps of " + place + since
	}
	return fmt.Sprintf("searched the last %s of %s%s; scheduler history looks further", human.Plural(t.offsets, "offset"), place, since)
}
