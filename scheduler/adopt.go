package scheduler

import (
	"fmt"

	"go.uber.org/zap"

	"delay-scheduler/delay"
)

// adoptAfter is how many records that are not meant for us a partition may begin with
// before it is taken for another program's.
const adoptAfter = 1000

// candidacy is the state of a partition of which it is not known yet whether it is ours:
// only a pattern matches its topic, and nothing was committed for it. Another framework's
// orders-retry would be emptied into a dead-letter topic.
// While it lasts, nothing is stored or sent, and what is committed says
// no more than that the partition is ours to look at.
type candidacy struct {
	open bool  // undecided
	from int64 // offset of the first record, or the position while there is none; -1: nothing was read
	seen int   // records that are not meant for us
	over bool  // nothing more is read: another program's
	done bool  // all that the log held at the claim was examined, or enough of it

	rules *delay.Rules
}

func newCandidacy(committed bool, s Source) candidacy {
	return candidacy{open: s.Candidate && !committed, from: -1, rules: s.Rules}
}

// ours says whether a batch settles that the partition is ours.
func (c *candidacy) ours(b *Batch) bool {
	for i := range b.Records {
		if c.rules.MeantForUs(b.Records[i].Headers) {
			return true
		}
	}
	if b.Truncated && b.Next <= c.from {
		c.seen = 0
	}
	if c.seen == 0 { // Aborted records and transaction markers are no lag.
		c.from = b.Next
		if len(b.Records) > 0 {
			c.from = b.Records[0].Offset
		}
	}
	c.seen += len(b.Records)
	return false
}

// passed says that the partition was looked at and has nothing of ours so far: nothing of
// it is pending, and it may stay so for good.
func (c *candidacy) passed() bool { return c.open && c.done }

// examine looks at a batch of a candidate and says whether it may be taken in.
func (p *partition) examine(b *Batch) bool {
	c := &p.candidate
	if !c.ours(b) {
		c.done = c.done || c.seen >= adoptAfter || b.Next >= min(p.rebuild.target, b.LogEnd)
		if c.seen >= adoptAfter && !c.over {
			c.over = true
			p.stream.Close()
			p.stream = nil
			p.log.Warn("the topic is not read: none of its first records is meant for us; name it in sources if it is ours", zap.Int("records", c.seen))
		}
		return false
	}
	c.open = false
	// A stop before anything completes has to leave a commit of ours, not the candidate's:
	// with that, what is deleted meanwhile would not be missed.
	p.commits.dirty = true
	if c.seen == 0 {
		return true
	}
	// Those that were passed over are ours too, and malformed.
	p.log.Info("a record came that is meant for us: the topic is ours", zap.Int("passed_over", c.seen))
	p.stream.Close()
	p.stream = p.open(c.from)
	c.seen = 0
	return false
}

func (c *candidacy) describe() string {
	return fmt.Sprintf("none of the first %d records is meant for us, by its headers, and only a pattern of sources matches the topic: name it there if it is ours", c.seen)
}
