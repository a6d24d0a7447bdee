package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

const (
	stuckAfter        = 10 * time.Second // a partition's loop that has not iterated for this long is reported as stuck
	maxCommitFailures = 3                // this many commit failures in a row are reported as degraded
)

// Reasons for which the scheduler reports itself degraded.
const (
	DegradedBudget        = "budget"
	DegradedFetch         = "fetch"
	DegradedCommit        = "commit"
	DegradedLease         = "lease"
	DegradedGone          = "topic_deleted"
	DegradedStuck         = "stuck"
	DegradedJump          = "clock_jump"
	DegradedBehind        = "clock_behind"
	DegradedHeld          = "held"
	DegradedForeign       = "foreign_topic"
	DegradedHanging       = "hanging_transaction"
	DegradedGoneRecords   = "gone_records"
	DegradedPayload       = "payload_late"
	DegradedBatchTooLarge = "batch_too_large"
	DegradedBarrier       = "read_barrier"
	DegradedLanes         = "lagging_lanes"
	DegradedBackoff       = "backoff_skipped"
	DegradedCommitFull    = "commit_full"
	DegradedRulesChanged  = "rules_changed"
	DegradedCarry         = "carry"
	DegradedProgress      = "progress"
	DegradedNameCollision = "name_collision"
	DegradedDropped       = "commit_dropped"
	DegradedResent        = "offset_reset"
	DegradedUnaccounted   = "unaccounted"
	DegradedLookup        = "lookup"
	DegradedOtherGroup    = "other_group"
)

// DegradedReasons lists every reason why the scheduler can be degraded, so that a metric can export 0 for the inactive ones.
func DegradedReasons() []string {
	return []string{DegradedBudget, DegradedFetch, DegradedCommit, DegradedLease, DegradedGone, DegradedStuck, DegradedJump, DegradedBehind, DegradedHeld, DegradedForeign, DegradedHanging, DegradedGoneRecords, DegradedPayload, DegradedBatchTooLarge, DegradedBarrier, DegradedLanes, DegradedBackoff, DegradedCommitFull, DegradedRulesChanged, DegradedCarry, DegradedProgress, DegradedNameCollision, DegradedDropped, DegradedResent, DegradedUnaccounted, DegradedLookup, DegradedOtherGroup}
}

// Troubles returns the current degraded reasons.
func (s *Scheduler) Troubles() []kafkaio.Trouble {
	boot := s.parts.Clock.Boot()
	out := append(s.parts.Clock.degradations(), s.losses.degradations(boot)...)
	out = append(out, s.warnings.degradations(boot)...)
	for _, p := range s.all() {
		if d := p.sleeper.stuckFor(boot); d > stuckAfter {
			out = append(out, kafkaio.Trouble{DegradedStuck, p.name, fmt.Sprintf("the partition loop has made no progress for %v", d.Round(time.Second))})
		}
		if st := p.status.latest.Load(); st != nil {
			out = append(out, st.degradations(p.name)...)
		}
	}
	return out
}

func (st *PartitionStatus) degradations(subject string) []kafkaio.Trouble {
	var out []kafkaio.Trouble
	if st.stalled {
		out = append(out, kafkaio.Trouble{DegradedBudget, subject, fmt.Sprintf("memory.budget is used up: reading is paused at offset %d of %d", st.Position, st.LogEnd)})
	}
	if errors.Is(st.fetchErr, kafkaio.ErrBatchTooLarge) {
		out = append(out, kafkaio.Trouble{DegradedBatchTooLarge, subject, st.Fetch})
	} else if st.fetchErr != nil {
		out = append(out, kafkaio.Trouble{DegradedFetch, subject, st.Fetch})
	}
	if st.commitErrors >= maxCommitFailures {
		out = append(out, kafkaio.Trouble{DegradedCommit, subject, st.CommitError})
	}
	if st.leaseOver {
		out = append(out, kafkaio.Trouble{DegradedLease, subject, "no recent commit succeeded: sending is paused because another process may own the partition; raise the quota if one is reported, or else check the group coordinator and, under exactly-once, for a slow target"})
	}
	if st.Held != nil {
		out = append(out, kafkaio.Trouble{DegradedHeld, subject, st.Held.describe(st.heldBecause)})
	}
	if st.lookup != "" {
		out = append(out, kafkaio.Trouble{DegradedLookup, subject, st.lookup})
	}
	if st.LeftAlone() {
		out = append(out, kafkaio.Trouble{DegradedOtherGroup, subject, st.Fetch + ": " + evidence.LeftAdvice})
	}
	if st.foreign != "" {
		out = append(out, kafkaio.Trouble{DegradedForeign, subject, st.foreign})
	}
	if h := st.hanging; h != nil {
		out = append(out, kafkaio.Trouble{DegradedHanging, subject, describeTransaction(h)})
	}
	if st.barrier != "" {
		out = append(out, kafkaio.Trouble{DegradedBarrier, subject, st.barrier})
	}
	if st.CommitCrowded && st.CommitDropped > 0 {
		out = append(out, kafkaio.Trouble{DegradedLanes, subject, fmt.Sprintf("more targets are paused, limited or failing than the commit metadata can describe: a crash would repeat up to %d records; "+
			"resume or repair targets, or raise commit.metadata_limit and the broker's offset.metadata.max.bytes", st.CommitDropped)})
	}
	if st.CommitDropped > 0 {
		out = append(out, kafkaio.Trouble{DegradedDropped, subject, fmt.Sprintf("the commit metadata has no room for all completed records: a restart, even a clean one, would repeat up to %d; "+
			"use the progress topic (scheduler check says what it needs)", st.CommitDropped)})
	}
	if st.progress != "" {
		out = append(out, kafkaio.Trouble{DegradedProgress, subject, st.progress})
	}
	if st.payloadLate {
		out = append(out, kafkaio.Trouble{DegradedPayload, subject, fmt.Sprintf("%d records are due and their payloads are not refetched yet: %s", st.AwaitingPayload, st.whyPayloadsAreLate())})
	}
	if st.skipped != "" {
		out = append(out, kafkaio.Trouble{DegradedBackoff, subject, st.skipped})
	}
	if st.collision != "" {
		out = append(out, kafkaio.Trouble{DegradedNameCollision, subject, st.collision})
	}
	if st.commitFull != "" {
		out = append(out, kafkaio.Trouble{DegradedCommitFull, subject, st.commitFull})
	}
	if st.rulesChanged {
		out = append(out, kafkaio.Trouble{DegradedRulesChanged, subject, rulesChanged})
	}
	if st.carry != "" {
		out = append(out, kafkaio.Trouble{DegradedCarry, subject, st.carry})
	}
	if st.gone {
		out = append(out, kafkaio.Trouble{DegradedGone, subject, "the topic was deleted with records pending or unread"})
	}
	return out
}

// scatteredFrom is the read amplification from which it, and not the broker, is named as the cause of late payloads. Records
// that fall due in log order stay below it.
const scatteredFrom = 3

func (st *PartitionStatus) whyPayloadsAreLate() string {
	switch {
	case st.payloadErr != nil:
		return st.payloadErr.Error()
	case st.Amplification >= scatteredFrom:
		cure := "set memory.cache_dir and a memory.cache_size that holds the pending records"
		if st.hasCache {
			cure = "make sure that the payload cache works and that memory.cache_size holds the pending records"
		}
		return fmt.Sprintf("they are scattered in the log, so %.0f records are read for each one needed; %s, or raise memory.budget", st.Amplification, cure)
	}
	return "the broker is too slow or memory.budget is too small for this rate"
}

// heldCauses stands in for the cause of a hold that an earlier owner began, because commits do not store it.
const heldCauses = "a lost, reset or unusable commit, lost progress records, a rollback, another group or retry framework, or a mirror failover"

func (h *Held) describe(cause string) string {
	what := fmt.Sprintf("%d overdue records that may have been delivered before (%s)", h.Records, cmp.Or(cause, heldCauses))
	if h.Due == offset.Everything {
		what = fmt.Sprintf("offsets %d to %d of a log that ended before the committed offset", h.From, h.Below-1)
	}
	if h.Due == 0 {
		what = fmt.Sprintf("%d carried copies from another topic id or partition, whose originals may be delivered too,", h.Records)
	}
	return what + " are held: send or drop them with scheduler offsets accept"
}

func describeTransaction(t *kafkaio.Transaction) string {
	who := "an unknown producer"
	if t.ProducerID >= 0 {
		who = fmt.Sprintf("producer id %d", t.ProducerID)
	}
	return fmt.Sprintf("a transaction of %s has been open since offset %d for %v: later records cannot be read until it ends (kafka-transactions.sh abort ends it by hand)",
		who, t.Offset, t.Open.Round(time.Second))
}
