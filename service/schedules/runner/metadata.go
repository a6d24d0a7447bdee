package runner

import "go.uber.org/zap"

// metadataLimit limits a partition's commit metadata.
type metadataLimit struct {
	bytes  int // commit.metadata_limit, or less after the broker has rejected a commit
	warned bool
}

// metadata returns the commit metadata. If it would exceed the limit, the oldest downtimes are left out, which only count
// skipped runs, then the time for the search after a crash, and then the oldest refusals. The rest fits into the lowest commit.metadata_limit.
func (p *partition) metadata() string {
	progress := p.table.checkpoint()
	for {
		text := progress.Encode()
		switch {
		case len(text) <= p.limit.bytes:
			return text
		case len(progress.Downtimes) > 0:
			progress.Downtimes = progress.Downtimes[1:]
		case progress.Writing != 0:
			progress.Writing = 0
		case !progress.Refusals.IsZero():
			progress.Refusals.Ranges = progress.Refusals.Ranges[1:]
		default:
			return text
		}
		if !p.limit.warned {
			p.limit.warned = true
			p.log.Warn("the commit has no room for all downtimes and refused schedules: after a restart, fewer skipped runs are counted, "+
				"a crash may repeat runs, and a schedule that was over a limit may replace a running one", zap.Int("limit", p.limit.bytes))
		}
	}
}
