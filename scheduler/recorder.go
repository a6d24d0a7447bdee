package scheduler

import (
	"math"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// inFlightCeiling is the most records that one target may have in flight.
const inFlightCeiling = 8192

const commitOverflow = "the commit metadata has no room for what it must not drop, so progress is not saved: " +
	"raise commit.metadata_limit and the broker's offset.metadata.max.bytes"

// recorder is a strategy for encoding a partition's progress in commits. Times are on the boot clock.
type recorder interface {
	restrictions

	// encode prepares the next commit. final is true for the last commit before a rebalance or stop.
	encode(store *pendingstore.Store, final bool, boot time.Duration) draft
	// keepsCommit reports whether the group's stored commit must not be overwritten for now.
	keepsCommit() bool
	describe(st *PartitionStatus)
}

// restrictions limit reading and sending to what a recorder can encode. Only the prediction has any.
type restrictions interface {
	// readLimit returns how many records may be read in this loop iteration. Call the method observe after reading them.
	readLimit(store *pendingstore.Store, boot time.Duration) int
	observe(offsets *offset.Tracker)
	maySend() bool
	// mayCarry reports whether old pending records may be copied now. That needs commits that can record which copies were
	// accepted.
	mayCarry(offsets *offset.Tracker) bool
	// full reports whether due records wait for space in the commit metadata.
	full() bool
	// maxInFlight bounds the records in flight to one target.
	maxInFlight() int
	// maxRefetching bounds the due records that wait for their payloads.
	maxRefetching() int
	// commitsEarly reports whether a transaction should begin before the transaction interval is over. The argument blocked is true if
	// further due records cannot be sent until the current batch is committed.
	commitsEarly(blocked bool) bool
	// rebuildFrom returns nil unless the partition must be read again.
	rebuildFrom(offsets *offset.Tracker, boot time.Duration) snapshotFunc
	reset()
}

// snapshotFunc lists the completed records, which a new read of the partition skips.
type snapshotFunc func(*offset.Tracker) *offset.Set

// unrestricted is embedded by a recorder that can encode any progress.
type unrestricted struct{ scale pendingstore.Scale }

func (u unrestricted) readLimit(*pendingstore.Store, time.Duration) int      { return u.scale.Of(readChunk) }
func (unrestricted) observe(*offset.Tracker)                                 {}
func (unrestricted) maySend() bool                                           { return true }
func (unrestricted) mayCarry(*offset.Tracker) bool                           { return true }
func (unrestricted) full() bool                                              { return false }
func (u unrestricted) maxInFlight() int                                      { return u.scale.Of(inFlightCeiling) }
func (unrestricted) maxRefetching() int                                      { return math.MaxInt }
func (unrestricted) commitsEarly(blocked bool) bool                          { return blocked }
func (unrestricted) rebuildFrom(*offset.Tracker, time.Duration) snapshotFunc { return nil }
func (unrestricted) reset()                                                  {}

// draft is a commit that is not sent yet, with the records of its transaction under exactly-once.
type draft struct {
	offset.Encoded

	state   draftState
	records []delay.Outgoing
}

type draftState uint8

const (
	noDraft       draftState = iota // the previous commit is repeated instead
	draftReady                      // it can be sent
	draftOutdated                   // it can be sent, but lacks the latest completions
	draftWaits                      // it must wait for a write to the progress topic
)

// draftIf returns a commit without records, or no draft if it does not fit in the metadata.
func draftIf(enc offset.Encoded, fits bool) draft {
	if !fits {
		return draft{}
	}
	return draft{state: draftReady, Encoded: enc}
}

// commitParts are the components of a partition that a recorder needs to encode commits.
type commitParts struct {
	*scope

	intake       *intake
	committer    *committer
	transactions *transactions // nil: delivery is at least once
	carrier      *carrier      // nil: carry is off
}
