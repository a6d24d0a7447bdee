package scheduler

import (
	"fmt"

	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset/decide"
)

// candidate tracks a partition that has no commit and whose topic matches only a wildcard pattern. It may belong to another
// framework, whose records must not be dead-lettered as malformed. So until a record has scheduler headers, nothing is stored or
// sent, and commits have only the placeholder metadata offset.Candidate.
type candidate struct {
	undecided bool
	from      int64 // offset of the first record, or the next offset to read if there is none yet; -1: nothing was read
	skipped   int   // records skipped because they have no scheduler headers
	examined  bool  // the partition was read to its end at assignment, or for decide.ForeignAfter records: enough to tell whose it is
	head      decide.Head
}

func (c *candidate) foreign() bool { return c.undecided && c.examined }

func (c *candidate) skip(b *kafkaio.Batch, end int64) {
	if b.Truncated && b.Next <= c.from {
		c.skipped = 0
	}
	if c.skipped == 0 { // Advance c.from past aborted records and transaction markers, so that they do not count as consumer lag.
		c.from = b.Next
		if len(b.Records) > 0 {
			c.from = b.Records[0].Offset
		}
	}
	c.skipped += len(b.Records)
	c.examined = c.examined || c.skipped >= decide.ForeignAfter || b.Next >= min(end, b.LogEnd)
}

// examine looks for scheduler headers in a batch of a partition that may belong to another program. It reports whether the batch's
// records may be scheduled.
func (in *intake) examine(b *kafkaio.Batch) bool {
	c := &in.candidate
	ours := c.head.Add(in.source.Rules, b.Records...)
	if !ours {
		c.skip(b, in.rebuild.target)
		if c.skipped >= decide.ForeignAfter {
			in.reader.close()
			in.log.Warn("ignoring the topic: none of its first records has scheduler headers; list it by name in sources to read it", zap.Int("records", c.skipped))
		}
		return false
	}
	c.undecided = false
	if c.examined { // The wait for this record was no part of the rebuild, whose duration is also the estimate for refetches.
		in.rebuild.restartClock()
	}
	// A record has scheduler headers, so replace the placeholder commit with real progress at once. From the placeholder, the next
	// owner could not tell that Kafka has deleted pending records in the meantime.
	in.advanced()
	if c.skipped > 0 { // The topic is ours, so go back for the skipped records, which are malformed.
		in.log.Info("a record has scheduler headers: reading the topic from its start", zap.Int("passed_over", c.skipped))
		in.reader.open(c.from)
	}
	return c.skipped == 0
}

func (c *candidate) describe(st *PartitionStatus) {
	if c.undecided && c.skipped > 0 {
		st.Fetch = "waiting for a record that is ours"
		st.foreign = fmt.Sprintf("none of the first %d records has scheduler headers, and only a pattern matches the topic: list it by name in sources to read it", c.skipped)
	}
}
