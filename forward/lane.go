package forward

import (
	"sync/atomic"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// laneState is the health of a lane's target.
type laneState uint8

const (
	// resolving: the target's metadata has not been fetched yet.
	resolving laneState = iota
	// healthy: the target accepts records.
	healthy
	// recovering: a probe succeeded. A few records are sent to test the target, and their acks make the lane healthy.
	recovering
	// parked: the target is failing, and accepts nothing until a probe succeeds.
	parked
	laneStates
)

// stateNames are released in metrics and in the status. Unlike an open circuit breaker, an "open" lane is healthy.
var stateNames = [laneStates]string{"resolving", "open", "half-open", "parked"}

func (s laneState) String() string { return stateNames[s] }

// notYet is the boot time of an event that has not happened.
const notYet = time.Duration(-1)

// sharedLane is the send state of one target topic, or of one failing partition of it, for all ports. Forwarder.mu protects all
// fields except the atomic ones.
type sharedLane struct {
	name   string // the topic, or topic/partition
	target string
	state  laneState
	since  time.Duration
	usedAt time.Duration
	isDLQ  bool  // the topic is a source's dead-letter topic
	meter  Meter // nil unless the target has a rate limit; it never changes, and needs no lock

	used       int64 // bytes in flight
	inFlight   int
	unanswered unanswered // records in flight, by send time
	waiting    waitQueue

	// epoch counts the lane's outages, and each record remembers the value at which it was sent. The ack of a record from an
	// earlier epoch says nothing about the target's current health.
	epoch atomic.Uint32
	// submitting counts the Send calls that have reserved capacity but not yet handed their records to the producer. Probes wait
	// until it is zero. Otherwise a slow call could finish after the lane has recovered, and its records would overtake earlier
	// ones that must be sent again.
	submitting *atomic.Int32
	trials     int // records in flight that test whether the target has recovered, sent since the last successful probe

	// These fields are used only with Options.Transactional.
	batched        batchedBytes
	txnTrials      int    // records in flight that test the target, including those from before its latest failure
	txnTrialFailed bool   // one of those test records (txnTrials) has failed
	isolations     uint16 // how often a failing partition of the target was moved to its own lane

	health

	// stuckAt is when the lane's topic, a dead-letter topic, last rejected a record permanently.
	stuckAt  time.Duration
	stuckErr *kafkaio.Error
	// lastErr is kept for LaneStatus, even after the target recovers.
	lastErr   *kafkaio.Error
	lastErrAt time.Duration

	// parts holds the separate lanes of the target's failing partitions, and isolated lists those partitions for Port.Apart.
	// Both are nil in a partition's own lane.
	parts    []*sharedLane
	isolated *isolatedSet
	// These fields are set only in the lane of a single failing partition. parent is the lane of the whole target. before counts
	// the Send calls for that target which began before the partition failed and have not reached the producer yet.
	parent    *sharedLane
	partition delay.Part
	before    *atomic.Int32
}

// health is the failure and probe state of a lane. The prober maintains it.
type health struct {
	err         *kafkaio.Error
	failed      int           // consecutive failed attempts to recover, which set the backoff
	nextProbe   time.Duration // when the next probe is due
	probedAt    time.Duration // when the last probe ended
	probing     bool
	probeFailed bool          // the latest error came from a probe, so a successful probe is a sign of recovery
	written     bool          // the target has accepted a write
	quit        chan struct{} // closed when the lane is dropped; nil if no probe goroutine runs
	hurry       wakeup        // wakes the probe goroutine after nextProbe was moved earlier
	refused     refusals
}

func newLane(target string, at time.Duration) *sharedLane {
	return &sharedLane{
		name: target, target: target, state: resolving, since: at, usedAt: at, stuckAt: notYet,
		health: health{nextProbe: at, probedAt: notYet, hurry: make(wakeup, 1), refused: noRefusals()}, submitting: new(atomic.Int32),
	}
}

// noteError keeps an error for LaneStatus. A partition's lane is dropped when it recovers, so the error is
// also kept in the target's lane.
func (l *sharedLane) noteError(err *kafkaio.Error, at time.Duration) {
	for ; l != nil; l = l.parent {
		l.lastErr = err
		l.lastErrAt = at
	}
}

// refusals tracks how long a target has been missing or forbidden.
type refusals struct {
	firstAt   time.Duration  // time of the first missing-or-forbidden error since the last successful write or pause
	lastAt    time.Duration  // time of the latest missing-or-forbidden error
	probeOKAt time.Duration  // when a metadata probe last succeeded; cleared by a missing-or-forbidden error
	reason    *delay.Refusal // the dead-letter reason for the target's records; nil while the forwarder still waits for the target
	diverted  bool           // records were dead-lettered for that reason
}

func noRefusals() refusals { return refusals{firstAt: notYet, probeOKAt: notYet} }

// ongoing reports whether the target has been found missing or forbidden since the last successful write or pause.
func (r *refusals) ongoing() bool { return r.firstAt != notYet }

func (l *sharedLane) sendable() bool {
	if l.state == recovering {
		return l.trials == 0 && l.txnTrials == 0
	}
	return l.state == healthy
}

// parkedAsRefused reports whether the lane is parked, and its target has been found missing, forbidden or invalid.
func (l *sharedLane) parkedAsRefused() bool { return l.state == parked && l.refused.ongoing() }

// givenUp reports whether the forwarder has stopped waiting for the target, and dead-letters its records. It is true only while
// the latest error says that the target is missing, forbidden or invalid. During a cluster outage the records wait instead.
func (l *sharedLane) givenUp() bool {
	if l.state != parked || l.refused.reason == nil {
		return false
	}
	_, refuses := refusalOf(l.err.Class)
	return refuses
}

// trialRecords is the most records that a recovering lane sends to test its target.
const trialRecords = 16
