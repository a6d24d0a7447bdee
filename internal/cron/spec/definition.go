// Package spec defines the records of a schedule topic, the times of a schedule's runs, and the progress that the
// runner commits. It does no I/O. Times are epoch milliseconds.
package spec

import (
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
)

// Notice is the time that a schedule change needs to take effect. The change is sure to apply to a run if Kafka acknowledged it
// at least this long before the run's scheduled time.
const Notice = 2 * time.Second

// Lead is how long before its scheduled time a run is written to its source. It is less than Notice, to allow for clock skew.
const Lead = 1500 * time.Millisecond

// Missed says which of the runs that were missed while no scheduler was running are sent afterwards.
type Missed string

// The values of schedule-missed.
const (
	MissedLatest Missed = "latest"
	MissedAll    Missed = "all"
	MissedNone   Missed = "none"
)

// Keeps returns how many of the runs missed in a downtime are still sent; the latest ones are chosen. maxMissed is
// schedules.max_missed.
func (m Missed) Keeps(maxMissed int) int {
	switch m {
	case MissedAll:
		return maxMissed
	case MissedNone:
		return 0
	}
	return 1
}

// Definition is a schedule as one record of the schedule topic defines it. A zero field means that its header is absent.
type Definition struct {
	Name       string
	Target     string
	Cron, Zone string
	Every      time.Duration
	Days       int   // schedule-every, if it has calendar days or weeks
	Months     int   // schedule-every, if it has months or years
	Start, End int64 // both inclusive
	Missed     Missed
	Jitter     time.Duration
	Paused     bool
	Value      []byte
	// Headers are the record's other headers, which every run has.
	Headers []delay.Header
}

// Record returns the record that creates or replaces the schedule. It does not validate d; Compile does.
func (d *Definition) Record(topic string) delay.Outgoing {
	out := delay.Outgoing{Topic: topic, Key: []byte(d.Name), Value: d.Value}
	if out.Value == nil {
		out.Value = []byte{} // A null value would delete the schedule.
	}
	add := func(set bool, name, value string) {
		if set {
			out.Headers = append(out.Headers, delay.Header{Key: []byte(name), Value: []byte(value)})
		}
	}
	add(d.Target != "", delay.HeaderTargetTopic, d.Target)
	add(d.Cron != "", delay.HeaderScheduleCron, d.Cron)
	add(d.Every != 0, delay.HeaderScheduleEvery, d.Every.String())
	add(d.Days != 0, delay.HeaderScheduleEvery, notation.FormatCalendarDays(d.Days))
	add(d.Months != 0, delay.HeaderScheduleEvery, notation.FormatMonths(d.Months))
	add(d.Zone != "", delay.HeaderScheduleZone, d.Zone)
	add(d.Start != 0, delay.HeaderScheduleStart, strconv.FormatInt(d.Start, 10))
	add(d.End != 0, delay.HeaderScheduleEnd, strconv.FormatInt(d.End, 10))
	add(d.Missed != "", delay.HeaderScheduleMissed, string(d.Missed))
	add(d.Jitter != 0, delay.HeaderScheduleJitter, d.Jitter.String())
	add(d.Paused, delay.HeaderSchedulePaused, "true")
	out.Headers = append(out.Headers, d.Headers...)
	return out
}

// Tombstone returns the record that deletes a schedule.
func Tombstone(topic, name string) delay.Outgoing {
	return delay.Outgoing{Topic: topic, Key: []byte(name)}
}

// ClockKey is the key of the tombstones whose timestamps tell a runner the brokers' time. They delete nothing.
const ClockKey = "\x00delay-scheduler-clock"

// Size returns the bytes that the schedule counts against schedules.max_bytes.
func (d *Definition) Size() int {
	return len(d.Name) + len(d.Target) + len(d.Value) + delay.HeaderBytes(d.Headers)
}

// Run returns the delayed record of one run, for the source topic. It shares memory with d.
func (d *Definition) Run(source string, nominal, due, skipped int64) delay.Outgoing {
	text := make([]byte, 0, len(d.Name)+len(d.Target)+32) // one allocation for the key and the added values
	take := func(b []byte) []byte {
		part := b[len(text):len(b):len(b)]
		text = b
		return part
	}
	out := delay.Outgoing{Topic: source, Key: take(append(text, d.Name...)), Value: d.Value}
	if out.Value == nil {
		out.Value = []byte{}
	}
	out.Headers = append(append(make([]delay.Header, 0, len(d.Headers)+3), d.Headers...),
		delay.Header{Key: keyTarget, Value: take(append(text, d.Target...))},
		delay.Header{Key: keyDeliverAt, Value: take(strconv.AppendInt(text, due, 10))},
		delay.Header{Key: keyTime, Value: take(strconv.AppendInt(text, nominal, 10))})
	if skipped > 0 {
		out.Headers = append(out.Headers, delay.Header{Key: keySkipped, Value: strconv.AppendInt(nil, skipped, 10)})
	}
	return out
}

var (
	keyTarget    = []byte(delay.HeaderTargetTopic)
	keyDeliverAt = []byte(delay.HeaderDeliverAt)
	keyTime      = []byte(delay.HeaderScheduleTime)
	keySkipped   = []byte(delay.HeaderScheduleSkipped)
)
