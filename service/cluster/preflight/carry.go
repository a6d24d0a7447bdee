package preflight

import (
	"fmt"
	"strconv"
	"time"

	"delay-scheduler/internal/offset/decide"
)

const (
	// carryRetention is the retention.ms to recommend for a source with carry: true. The scheduler appends pending
	// records again after half of the retention, so with 14 days it may be down for a week without losing a record.
	carryRetention = 14 * day
	// leastCarryRetention is the shortest retention.ms that passes without a warning on a source with carry: true. Pending records
	// are appended again after half of the retention, so the scheduler may be down for an hour (minMargin) without a loss.
	leastCarryRetention = 2 * minMargin
	// longestPlanned is the longest delay for which the retention of a source with carry: auto is planned. Longer ones are carried.
	longestPlanned = 90 * day
	// carryOverhead is the most bytes that the delay-carry header adds to a record.
	carryOverhead = 200
	// producerLimit is the default size limit of a record in the common Kafka producers.
	producerLimit = 1 << 20
)

// PlannedDelay returns the delay that a source's retention should cover, unless it has carry: true.
func PlannedDelay(maxDelay time.Duration, carryAuto bool) time.Duration {
	if carryAuto {
		return min(maxDelay, longestPlanned)
	}
	return maxDelay
}

// carried checks the retention.ms, segment.ms and max.message.bytes of a source that uses carry. With carry, the scheduler appends
// old pending records again before Kafka deletes them. kept is the topic's retention.
func (j *judge) carried(s *Source, kept time.Duration) {
	half := max(kept/2, time.Millisecond)
	found := fmt.Sprintf("records are kept for %s and carried every %s: the scheduler must never be down for as long as %[2]s. A record delayed by %s (%s.max_delay) is written again up to %d times",
		Long(kept), Long(half), Long(s.MaxDelay), s.Path, s.MaxDelay/half)
	if kept < leastCarryRetention {
		j.add(IDCarry, Warn, s.Name, found, j.raiseRetention(s)+" or more, to survive a longer outage")
	} else {
		j.add(IDCarry, Pass, s.Name, found, "")
	}
	j.segments(s, kept)
	limit, err := strconv.ParseInt(s.Configs[keySize], 10, 64)
	if err != nil {
		return
	}
	found = fmt.Sprintf("%s is %d and a copy is up to %d bytes larger than its record: a record above %d bytes may not be carried", keySize, limit, carryOverhead, max(limit-carryOverhead, 0))
	if limit < producerLimit+carryOverhead {
		j.add(IDCarrySize, Warn, s.Name, found, alter(s.Name, keySize, strconv.Itoa(defaultSize+deadLetterOverhead))+", or limit the producers to smaller records")
	} else {
		j.add(IDCarrySize, Pass, s.Name, found, "")
	}
}

// CarryBehind returns a warning if a partition's oldest pending record is older than three quarters of the retention,
// and otherwise "". With carry: true, the scheduler should have appended the record again at half of the retention.
func CarryBehind(p Pending, retention time.Duration, now time.Time) string {
	margin := Margin(p.Timestamp, retention, now)
	if margin >= retention/4 {
		return ""
	}
	when := "at any moment"
	if margin > 0 {
		when = "in " + Long(margin)
	}
	return fmt.Sprintf("carrying is behind: the oldest pending record (offset %d) may be deleted %s (%s is %s)", p.Offset, when, keyRetention, Long(retention))
}

// AutoCarryBehind is CarryBehind for carry: auto, which leaves a record that is due in time alone until it is overdue. It warns of
// such a record halfway between its due time and its deletion.
func AutoCarryBehind(p Pending, retention time.Duration, now time.Time) string {
	longest := decide.LongestUncarried(retention)
	wait := longest
	if !p.Due.IsZero() {
		wait = max(p.Due.Sub(p.Timestamp), 0)
	}
	if wait <= longest && Margin(p.Timestamp, retention, now) >= (retention-wait)/2 {
		return ""
	}
	return CarryBehind(p, retention, now)
}

// AutoCarryWorks reports whether carry: auto is known to protect a topic whose retention can be read, given the scheduler's rights
// on it. If not, the warnings are those of a source without carry.
func AutoCarryWorks(r Rights) bool { return r.Has(opWrite) }

func (j *judge) protects(s *Source) bool {
	return s.CarryAuto && AutoCarryWorks(s.Rights)
}

// toCarry returns the advice that has the records of an unprotected source carried.
func (j *judge) toCarry(s *Source) string {
	if !s.CarryAuto {
		return "set " + s.Path + ".carry: true"
	}
	return "grant " + opWrite + " on it for carry (scheduler topics acls)"
}

// carryBehind adds a failure for each partition whose oldest pending record should already have been
// appended again to outlive the retention. It reports whether it added any.
func (j *judge) carryBehind(s *Source, kept time.Duration) (failed bool) {
	behind := AutoCarryBehind
	if s.Carry {
		behind = CarryBehind
	}
	for _, p := range s.Pending {
		if why := behind(p, kept, j.Now); why != "" {
			j.add(IDPending, Fail, fmt.Sprintf("%s/%d", s.Name, p.Partition), why,
				j.raiseRetention(s)+", at once; then start the scheduler, or see why it reports the degraded reason carry")
			failed = true
		}
	}
	return failed
}
