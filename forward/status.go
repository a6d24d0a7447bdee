package forward

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/kafkaio"
)

// LaneStatus is the state of one target, for the status API.
type LaneStatus struct {
	Target        string     `json:"target"`
	State         string     `json:"state"` // resolving, open (healthy), half-open (recovering), parked
	Since         time.Time  `json:"since"`
	InFlight      int        `json:"in_flight"`
	InFlightBytes int64      `json:"in_flight_bytes"`
	Waiting       int        `json:"waiting"`              // dead letters queued for this topic
	GivenUp       bool       `json:"given_up"`             // the target's records currently go to the dead-letter topic
	Error         string     `json:"error,omitempty"`      // the current error, if the target is failing
	NextProbe     *time.Time `json:"next_probe,omitempty"` // when a failing target is checked again
	// LastError is the latest error for the target or one of its records. It is kept after the target recovers,
	// until the target has been idle for Options.IdleAfter.
	LastError   string     `json:"last_error,omitempty"`
	LastErrorAt *time.Time `json:"last_error_at,omitempty"`
}

// Lanes returns the status of all lanes, sorted by name.
func (f *Forwarder) Lanes() []LaneStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := f.boot()
	all := make([]LaneStatus, 0, len(f.lanes.byName))
	for _, l := range f.lanes.byName {
		s := LaneStatus{
			Target: l.name, State: l.state.String(), Since: f.wall(l.since),
			InFlight: l.inFlight, InFlightBytes: l.used, Waiting: f.dlq.count(l.name), GivenUp: l.givenUp(),
		}
		s.Error, _ = f.stalled(l, at)
		if l.err != nil && !f.presumedRecovered(l, at) {
			s.Error = l.err.Error()
		}
		if l.lastErr != nil {
			last := f.wall(l.lastErrAt)
			s.LastError = l.lastErr.Error()
			s.LastErrorAt = &last
		}
		if l.state == parked {
			next := f.wall(l.nextProbe)
			s.NextProbe = &next
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b LaneStatus) int { return strings.Compare(a.Target, b.Target) })
	return all
}

// presumedRecovered reports whether a lane's error is over, although no write has confirmed that. Without a record to test the
// target, that write may never come. Called with mu held.
func (f *Forwarder) presumedRecovered(l *sharedLane, at time.Duration) bool {
	return l.state == recovering && (l.probeFailed || !f.affectsRecords(l, at))
}

// Reasons for which the forwarder reports itself degraded.
const (
	// degradedProducer means that the producer has failed, so nothing is sent.
	degradedProducer = "producer"
	// DegradedLane means that a target is failing, so its records wait or are dead-lettered.
	DegradedLane = "lane"
	// degradedDeadLetterTopic means that a dead-letter topic rejects some or all records, which stay pending.
	degradedDeadLetterTopic = "dead_letter_topic"
)

// DegradedReasons lists all reasons, so that a metric can export zeros for them.
func DegradedReasons() []string {
	return []string{degradedProducer, DegradedLane, degradedDeadLetterTopic, kafkaio.DegradedQuota, kafkaio.DegradedOtherCluster}
}

// Degraded returns the current problems, sorted by reason and subject.
func (f *Forwarder) Degraded() []kafkaio.Trouble {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := f.boot()
	var all []kafkaio.Trouble
	if f.producer.err != nil {
		all = append(all, kafkaio.Trouble{Reason: degradedProducer, Subject: "producer", Detail: f.producer.err.Error()})
	}
	for _, l := range f.lanes.byName {
		reason := DegradedLane
		if l.isDLQ {
			reason = degradedDeadLetterTopic
		}
		switch failure := f.failure(l, at); {
		case failure != "":
			all = append(all, kafkaio.Trouble{Reason: reason, Subject: l.name, Detail: failure})
		case l.stuckAt != notYet && at-l.stuckAt < 2*f.opts.ProbeMax:
			// Report a rejected dead letter only if the rejection is recent. A lasting problem stays visible, because the
			// dead letter is sent and rejected again every Options.ProbeMax.
			all = append(all, kafkaio.Trouble{Reason: degradedDeadLetterTopic, Subject: l.name, Detail: fmt.Sprintf(
				"rejects dead letters, which stay pending: %v", l.stuckErr.Err)})
		}
	}
	slices.SortFunc(all, func(a, b kafkaio.Trouble) int {
		return cmp.Or(strings.Compare(a.Reason, b.Reason), strings.Compare(a.Subject, b.Subject))
	})
	return all
}

// failure returns why a lane's records wait or are dead-lettered, or "" if they do not. Called with mu held.
func (f *Forwarder) failure(l *sharedLane, at time.Duration) string {
	// A topic that denies only writes passes every probe, so only a write shows that it has recovered.
	deniedWrite := l.refused.ongoing() && !l.probeFailed
	unconfirmed := l.state == recovering && deniedWrite
	failing := l.state == parked || unconfirmed
	if failing && f.affectsRecords(l, at) {
		return l.err.Error()
	}
	if silence, throttled := f.stalled(l, at); !throttled { // The producer reports throttling itself.
		return silence
	}
	return ""
}

// wantedFor is how long a failing target is reported after records were last offered or announced for it. It outlasts the
// 5 s from Port.Expect to the due time.
const wantedFor = 6 * time.Second

// affectsRecords reports whether records wait for a failing lane, or were dead-lettered because of it. Called with mu held.
func (f *Forwarder) affectsRecords(l *sharedLane, at time.Duration) bool {
	switch {
	case !l.waiting.empty(), l.inFlight > 0, f.dlq.count(l.name) > 0:
		return true
	case l.refused.diverted:
		return true
	}
	return at-l.usedAt < wantedFor
}

func (f *Forwarder) countLanes(s laneState) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for _, l := range f.lanes.byName {
		if l.state == s {
			n++
		}
	}
	return n
}
