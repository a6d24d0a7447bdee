package deadletter

import "context"

func (p *Plan) warnOfUnreadTargets(ctx context.Context, c Controls) {
	var targets []string
	for _, t := range p.Targets {
		targets = append(targets, t.Name)
	}
	p.Warnings = append(p.Warnings, addWarnings(nil, c.Unread(ctx, targets))...)
}
