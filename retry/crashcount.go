package retry

import "time"

const (
	// isolateAfter is the number of crashes at one place after which records are handled one at a time. A single crash
	// is usually no record's fault, and should cost no throughput.
	isolateAfter = 2
	// maxUncommitted is how many completed records may await their commit before the partition starts no more.
	maxUncommitted = 2 * runLength
	// crashRecords and crashIntervals bound how far a crashed worker was ahead of its last commit: in records, and in
	// commit intervals.
	crashRecords   = 1000
	crashIntervals = 3
	// isolationIdle ends the isolation of a partition without records, which cannot have caused the crashes.
	isolationIdle = time.Minute
)

// crashCount knows how often a partition's owners have crashed at its current place, and decides when that place is passed.
type crashCount struct {
	opts *ConsumerOptions
	crashMark
	place int64 // the committed offset at the last crash

	firstCall   time.Time
	lastPending time.Time     // when the partition last had an incomplete record
	cleared     int           // records that were handled alone without a crash
	clearedTime time.Duration // their time in the handler
}

func (c *crashCount) isolating() bool { return c.crashes >= isolateAfter }

// exceeded reports whether the record at this offset must be dead-lettered.
func (c *crashCount) exceeded(at int64) bool { return c.suspect.crashesAt(at) >= c.opts.MaxCrashes }

// mark returns the mark to commit. If working is set, it counts one more crash, and one more for alone unless that is nil.
func (c *crashCount) mark(working bool, alone *task) crashMark {
	m := c.crashMark
	if working {
		m.crashes = min(m.crashes+1, isolateAfter)
	}
	if working && alone != nil {
		m.suspect = suspect{offset: alone.offset, crashes: c.suspect.crashesAt(alone.offset) + 1}
	}
	if m.suspect.crashes > 0 {
		m.crashes = isolateAfter
	}
	return m
}

// review forgets the crashes once the partition is past all records that can have caused them.
func (c *crashCount) review(now time.Time, g *taskList) {
	if g.first != nil || c.lastPending.IsZero() {
		c.lastPending = now
	}
	if c.suspect.offset < g.watermark() { // Kafka has deleted it.
		c.suspect = suspect{}
	}
	if c.crashes == 0 || !c.passed(now, g) {
		return
	}
	// No crash is that far ahead of its commit. A stored commit can have a wholly random nonce that reads as such a suspect.
	if c.suspect.offset >= g.next {
		c.suspect = suspect{}
	}
	c.reset()
}

func (c *crashCount) passed(now time.Time, g *taskList) bool {
	reach := crashIntervals * c.opts.CommitInterval
	if c.isolating() {
		searched := c.cleared >= crashRecords || c.clearedTime >= reach*time.Duration(c.opts.Workers)
		idle := now.Sub(c.lastPending) >= isolationIdle && c.suspect.crashes == 0
		return searched || idle
	}
	moved := g.watermark() > c.place
	survived := !c.firstCall.IsZero() && now.Sub(c.firstCall) >= reach
	return moved && survived
}

// reset forgets the crashes, except those of a record whose dead letter is not yet written.
func (c *crashCount) reset() {
	c.crashes = 0
	if c.suspect.crashes < c.opts.MaxCrashes {
		c.suspect = suspect{}
	}
}

// clear counts a record that was handled alone. A slow one counts as one interval, since others may have run beside it.
func (c *crashCount) clear(took time.Duration) {
	c.cleared++
	c.clearedTime += min(took, c.opts.CommitInterval)
}

func (c *crashCount) completed(at int64) {
	if c.suspect.offset == at {
		c.suspect = suspect{}
	}
}

// truncated forgets a suspect at or above the log's new end, because another record will get its offset.
func (c *crashCount) truncated(end int64) {
	if c.suspect.offset >= end {
		c.suspect = suspect{}
	}
}
