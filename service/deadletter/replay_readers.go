package deadletter

import "context"

// ReaderCheck is an optional interface of Controls, with which a plan warns of target topics that no consumer group reads.
type ReaderCheck interface {
	// Unread returns a warning for each such topic, and for each lookup that failed.
	Unread(ctx context.Context, targets []string) []string
}

func (p *Plan) warnOfUnreadTargets(ctx context.Context, c Controls) {
	check, ok := c.(ReaderCheck)
	if !ok {
		return
	}
	var targets []string
	for _, t := range p.Targets {
		targets = append(targets, t.Name)
	}
	p.Warnings = append(p.Warnings, addWarnings(nil, check.Unread(ctx, targets))...)
}
