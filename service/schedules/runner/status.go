package runner

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/lifecycle"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	starts "delay-scheduler/internal/offset/evidence"
	"delay-scheduler/scheduler"
)

// The reasons for which the runner reports the process as degraded.
const (
	ReasonRunner    = "schedule_runner"
	ReasonTopic     = "schedule_topic"
	ReasonLimit     = "schedule_limit"
	ReasonDuplicate = "schedule_duplicate"
	ReasonLetters   = "schedule_dead_letters"
	ReasonGap       = "schedule_gap"
	ReasonInvalid   = "schedule_invalid"
	ReasonSuspect   = "schedule_suspect"
	ReasonClock     = "schedule_clock"
	ReasonRepair    = "schedule_repair"
)

// DegradedReasons lists every reason for which the runner can report the process as degraded.
func DegradedReasons() []string {
	return []string{ReasonRunner, ReasonTopic, ReasonLimit, ReasonDuplicate, ReasonLetters, ReasonGap, ReasonInvalid, ReasonSuspect, ReasonClock, ReasonRepair}
}

// stalledAfter is how long a partition may fail to read its log and write its due runs before the process reports
// itself degraded.
const stalledAfter = 10 * time.Second

// gapReported is how long after a start without a commit the process is degraded by the runs that may be missing. It gives an
// alert time to fire and somebody time to look. The list of schedules warns for longer.
const gapReported = time.Hour

// state is a partition's health, for Runner.Troubles and the metrics.
type state struct {
	usable    bool        // the topic's settings allow runs
	stopped   bool        // the topic's settings were read, and prevent runs
	deleted   bool        // the brokers no longer know the topic
	settings  string      // what is wrong with the topic's settings
	warning   string      // the last logged warning about those settings
	lag       int64       // the topic's spec.CompactionLagOf
	twice     int         // how many schedule names are in more than one partition
	letters   string      // why dead letters cannot be written
	left      starts.Left // the group to which the topic is left
	busySince time.Time
	err       error // the latest error in checking the topic, reading it or writing runs; cleared when partition.round succeeds
	counts    counts
	notes     figures.Schedules
	gap       *spec.Gap
	next      int64 // the scheduled time of the earliest run that may be unwritten; 0 if unknown

	unrepaired int   // how many schedules need a repair
	repairErr  error // why the last write of repairs failed
}

// status shares a partition's state between goroutines.
type status struct {
	checked chan struct{} // signalled after each check of the topic
	mu      sync.Mutex    // guards state
	state   state
}

func (s *status) get() state {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

func (s *status) update(change func(*state)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.state)
}

// begin notes when the partition began to work, unless earlier work is unfinished. A successful partition.round clears that time
// (busySince). If none succeeds within stalledAfter, the partition is reported as stalled.
func (s *status) begin() {
	s.update(func(s *state) {
		if s.busySince.IsZero() {
			s.busySince = time.Now()
		}
	})
}

func (s *status) fail(err error) {
	s.begin()
	s.update(func(s *state) { s.err = err })
}

// Troubles lists the reasons why schedules may not run as they should.
func (r *Runner) Troubles() []kafkaio.Trouble {
	r.mu.Lock()
	all := slices.Clone(r.missing)
	partitions := r.partitions
	r.mu.Unlock()
	add := func(applies bool, reason, subject, detail string) {
		if t := (kafkaio.Trouble{Reason: reason, Subject: subject, Detail: detail}); applies && !slices.Contains(all, t) {
			all = append(all, t)
		}
	}
	if g := r.group.Status(); !g.Joined && time.Since(r.started) > stalledAfter {
		add(g.LastError != "", ReasonRunner, r.config.ScheduleGroup(), "not a member of the group: "+g.LastError)
		add(g.LastError == "" && !g.Idle && time.Since(g.Since) > 2*lifecycle.RejoinGrace, ReasonRunner, r.config.ScheduleGroup(), "still joining the group")
	}
	ahead := r.clock.ahead()
	add(ahead > 0, ReasonClock, "clock", fmt.Sprintf("this machine's clock is %v ahead of the brokers', so runs are written by the brokers' time", ahead.Round(time.Second)))
	for _, p := range partitions {
		s := p.status.get()
		subject := fmt.Sprintf("%s/%d", p.topic, p.id)
		if s.deleted {
			continue
		}
		why := "the schedules are still being read, or a broker does not answer"
		if s.err != nil {
			why = s.err.Error()
		}
		add(!s.stopped && !s.busySince.IsZero() && time.Since(s.busySince) > stalledAfter, ReasonRunner, subject, "runs are waiting: "+why)
		add(s.left.Kind != starts.Undecided, scheduler.DegradedOtherGroup, p.topic, s.left.Why()+": "+s.left.Advice(p.topic))
		add(s.settings != "", ReasonTopic, p.topic, s.settings)
		add(s.letters != "", ReasonLetters, subject, s.letters)
		add(s.repairErr != nil, ReasonRepair, subject, s.describeRepairs())
		if s.gap != nil {
			add(r.now()-s.gap.To < gapReported.Milliseconds(), ReasonGap, subject, s.gap.Describe())
		}
		add(s.counts.overLimit > 0, ReasonLimit, subject,
			fmt.Sprintf("%d schedules are over schedules.max_count or schedules.max_bytes, and have no runs", s.counts.overLimit))
		// A status report must have no record data, so these name no schedule.
		invalid := s.counts.invalid - s.counts.overLimit
		add(invalid > 0, ReasonInvalid, subject, human.Plural(invalid, "schedule is", "schedules are")+" invalid")
		add(s.counts.refusedChanges > 0, ReasonInvalid, subject,
			human.Plural(s.counts.refusedChanges, "change was", "changes were")+" refused, and the last valid version goes on")
		add(s.counts.suspect > 0, ReasonSuspect, subject, human.Plural(s.counts.suspect, "schedule is", "schedules are")+" suspect")
		add(s.twice > 0, ReasonDuplicate, p.topic,
			fmt.Sprintf("%d names are in more than one partition, so they run twice or their deletion has no effect", s.twice))
	}
	return all
}
