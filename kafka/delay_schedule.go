package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/cron/spec"
)

// Schedule sends Value to a target repeatedly, with Name as the key. Set Name, and one of Cron, Every, Days and Months.
// Its methods are for a service with its own client, like those of [Delayed].
type Schedule struct {
	Name  string
	Value []byte
	// Cron has five fields, six with leading seconds, or a descriptor such as @daily.
	Cron string
	// Every is an interval of elapsed time, of at least a second.
	Every time.Duration
	// Days is an interval of calendar days, and needs Start and Zone. Each run has the local time of Start, also after the clocks
	// have changed.
	Days int
	// Months is an interval of calendar months, and needs Start and Zone. Each run has the day and local time of Start. In a month
	// that lacks this day, the run is on the last.
	Months int
	// Zone is an IANA name. Default, except with Days or Months: UTC.
	Zone string
	// Start and End limit the runs, and are both inclusive. With an End before Start, there are none. A new schedule gets its first
	// run once, even if that is up to 60 s old, or up to a day with an interval of a day or more.
	Start, End time.Time
	// Missed says which runs are sent after a downtime: latest, all or none. Default: all for an interval of a day or more that
	// has a Start, and otherwise latest.
	Missed string
	// Jitter delays each run by up to this long.
	Jitter time.Duration
	Paused bool
	// Headers are the application's own, which every run has.
	Headers []delay.Header
	// Source is the schedule topic. Default: <target>-schedule.
	Source string
}

// Record returns the record of DelayProducer.PutSchedule, to be partitioned with murmur2.
func (s Schedule) Record(target string) (delay.Outgoing, error) {
	rec, _, err := s.compile(target)
	return rec, err
}

// DeleteRecord returns the record of DelayProducer.DeleteSchedule, to be partitioned with murmur2. Its value must stay null.
func (s Schedule) DeleteRecord(target string) (delay.Outgoing, error) {
	if err := s.checkNames(target); err != nil {
		return delay.Outgoing{}, fmt.Errorf("delete the schedule %q: %w", s.Name, err)
	}
	return spec.Tombstone(s.source(target), s.Name), nil
}

// compile builds the record and reads it as the scheduler will, so that the caller learns of a mistake.
func (s Schedule) compile(target string) (delay.Outgoing, *spec.Timing, error) {
	h := s.headers(target)
	value := append([]byte{}, s.Value...) // A null value would delete the schedule.
	rec := delay.Outgoing{Topic: s.source(target), Key: []byte(s.Name), Value: value, Headers: h.Headers}
	_, timing, err := new(spec.Parser).Parse(&delay.Record{Key: rec.Key, Value: rec.Value, Headers: rec.Headers})
	err = cmp.Or(s.checkNames(target), s.checkInterval(), h.Err, err)
	if err != nil {
		return delay.Outgoing{}, nil, fmt.Errorf("put the schedule %q: %w", s.Name, err)
	}
	return rec, timing, nil
}

// headers has the order and spelling of the other libraries, which differ from those of spec.Definition.Record.
func (s Schedule) headers(target string) delay.HeaderBuilder {
	h := delay.NewHeaderBuilder(s.Headers, nil)
	h.AddText(delay.HeaderTargetTopic, target)
	h.AddText(delay.HeaderScheduleCron, s.Cron)
	if s.Every != 0 {
		h.AddDuration(delay.HeaderScheduleEvery, s.Every, "ms")
	}
	if s.Days != 0 {
		h.AddText(delay.HeaderScheduleEvery, notation.FormatCalendarDays(s.Days))
	}
	if s.Months != 0 {
		h.AddText(delay.HeaderScheduleEvery, notation.FormatMonths(s.Months))
	}
	h.AddText(delay.HeaderScheduleZone, s.Zone)
	if !s.Start.IsZero() {
		h.AddTimeRoundedUp(delay.HeaderScheduleStart, s.Start)
	}
	if !s.End.IsZero() {
		h.AddTime(delay.HeaderScheduleEnd, s.End)
	}
	h.AddText(delay.HeaderScheduleMissed, s.Missed)
	if s.Jitter != 0 {
		h.AddDuration(delay.HeaderScheduleJitter, s.Jitter, "ms")
	}
	if s.Paused {
		h.AddText(delay.HeaderSchedulePaused, "true")
	}
	return h
}

func (s Schedule) source(target string) string { return cmp.Or(s.Source, target+"-schedule") }

// checkInterval finds what the parser cannot: of two schedule-every headers, it would read the last.
func (s Schedule) checkInterval() error {
	switch {
	case s.Every != 0 && s.Months != 0:
		return errors.New("the schedule has both Every and Months: remove one")
	case s.Every != 0 && s.Days != 0:
		return errors.New("the schedule has both Every and Days: remove one")
	case s.Days != 0 && s.Months != 0:
		return errors.New("the schedule has both Days and Months: remove one")
	}
	return nil
}

func (s Schedule) checkNames(target string) error {
	if s.Name == "" {
		return errors.New("the name is empty: set Name, which identifies the schedule in its topic")
	}
	return delay.CheckTopics(target, s.source(target))
}
