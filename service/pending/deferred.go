package pending

import (
	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/sourcelog"
)

// judge returns what the scheduler does with a record.
func (c *classifier) judge(rec *delay.Record, e *effect) sourcelog.Outcome {
	if e.fate == rejected {
		return c.p.judgeUnlisted(c.parser, rec)
	}
	return sourcelog.Judge(c.p.source, c.parser, rec, c.commit)
}

// judgeUnlisted returns what the scheduler does with a record that the commit does not list as pending.
func (p *Partition) judgeUnlisted(parser *delay.Parser, rec *delay.Record) sourcelog.Outcome {
	return sourcelog.Judge(p.source, parser, rec, sourcelog.Unlisted{})
}

// Defers implements sourcelog.EarlierRules for the entry's own record, which the classifier has looked up in the commit.
func (e entry) Defers(*delay.Record, *delay.Request) bool { return e.is(deferred) }

// AcceptsAmbiguous implements sourcelog.EarlierRules. The partition's parser already knows what was accepted.
func (entry) AcceptsAmbiguous(*delay.Record) bool { return false }
