package targetpages

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/targets"
)

const forecastTimeout = 2 * time.Second

type row struct {
	targets.Target

	Pending, Waiting int
	Outage           *monitor.Outage
	Failing          *forward.LaneStatus // set if sends to the whole target fail
	Partitions       []string            // the partitions that fail while others work
	LastError        string
	LastErrorAt      time.Time
	DeadLettersOnly  bool // the topic is a dead-letter topic or no source may send to it, so it cannot be paused
}

// Troubled reports whether the target is paused or failing. A rate limit does not count.
func (r *row) Troubled() bool {
	return r.Paused || r.Outage != nil || r.Failing != nil || r.Partitions != nil
}

// Limited reports whether records wait for the rate limit.
func (r *row) Limited() bool { return r.Rate > 0 && r.Waiting > 0 && !r.Troubled() }

// DrainTime returns the minimum time needed to send the waiting records at the rate limit.
func (r *row) DrainTime() time.Duration {
	if r.Rate == 0 {
		return 0
	}
	const century = 100 * 365 * 24 * time.Hour // A longer time could overflow.
	return time.Duration(min(float64(r.Waiting)/r.PerSecond(), century.Seconds()) * float64(time.Second))
}

type table struct {
	Rows     []*row
	Warnings []string
	Forecast *figures.Forecast // nil: the backlogs are unknown
	Members  int
	Problem  *problem // why there are no rows
}

// readTable builds the page's list of targets from the memory of this process's scheduler. The last argument adds more targets.
func readTable(ctx context.Context, m Member, also ...string) table {
	if err := m.KafkaError(); err != nil {
		return table{Problem: &problem{Title: "Kafka does not answer", Text: err.Error(), Fix: "Nothing is sent meanwhile, and stored pauses stay in force. " + checkKafka}}
	}
	t, rows := table{Members: m.GroupSize()}, rowsByName{}
	limited, cancel := context.WithTimeout(ctx, forecastTimeout)
	defer cancel()
	if f, err := m.Forecast(limited); err != nil {
		t.Warnings = append(t.Warnings, "the backlogs are unknown: "+err.Error())
	} else {
		t.Forecast = f
		for _, b := range f.Targets {
			r := rows.get(b.Target)
			r.Pending, r.Waiting = b.Pending, b.Waiting
		}
	}
	for _, o := range m.Outages() {
		if r := rows.get(o.Target); r.Outage == nil || o.Out {
			r.Outage = &o
		}
	}
	for _, lane := range m.Lanes() {
		rows.addLane(&lane)
	}
	list, err := m.List(ctx, slices.AppendSeq(also, maps.Keys(rows)))
	if err != nil {
		return table{Problem: &problem{Title: "The pauses are not known yet", Text: err.Error(), Fix: "If this lasts, run scheduler check, which names the fix."}}
	}
	t.Warnings = append(t.Warnings, list.Warnings...)
	for _, target := range list.Targets {
		r := rows.get(target.Name)
		r.Target, r.DeadLettersOnly = target, !m.Pausable(target.Name)
		t.Rows = append(t.Rows, r)
	}
	return t
}

type rowsByName map[string]*row

func (rows rowsByName) get(target string) *row {
	if rows[target] == nil {
		rows[target] = &row{}
	}
	return rows[target]
}

func (rows rowsByName) addLane(lane *forward.LaneStatus) {
	target, partition, isolated := strings.Cut(lane.Target, "/")
	r := rows.get(target)
	switch {
	case lane.Error == "":
	case isolated:
		r.Partitions = append(r.Partitions, partition)
	default:
		r.Failing = lane
	}
	if at := lane.LastErrorAt; at != nil && at.After(r.LastErrorAt) {
		r.LastError, r.LastErrorAt = lane.LastError, *at
	}
	if lane.Error != "" && lane.State != "parked" && lane.Error != lane.LastError { // The error is ongoing, as when a broker does not answer.
		r.LastError, r.LastErrorAt = lane.Error, time.Now()
	}
}
