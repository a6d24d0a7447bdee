package letters

import (
	"context"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
)

var historyTemplate = newTemplate("history")

const (
	historySize = 20
	// maxReplays is the most replays that the history page can list. The API has the same limit.
	maxReplays = 1000
)

type history struct {
	Group                      deadletter.GroupID
	Replays                    []replayRow
	Decisions                  []deadletter.Decision
	ReplayPager, DecisionPager pager
}

func showHistory(ctx context.Context, r *request) (web.Response, error) {
	p := parametersOf(r.Form)
	h := &history{Group: deadletter.GroupID(p.Text("group"))}
	replaysFrom := p.offset("replays", historySize)
	decisionsFrom := p.offset("decisions", historySize)
	if err := p.End(); err != nil {
		return nil, err
	}
	// Read one replay more than the page shows, to learn whether there is a next page.
	limit := min(replaysFrom+historySize+1, maxReplays)
	if h.Group != "" {
		limit = maxReplays
	}
	replays, err := replaysOf(ctx, r, h.Group, limit)
	if err != nil {
		return nil, err
	}
	replays = replays[min(replaysFrom, len(replays)):]
	h.Replays = replayRows(replays[:min(len(replays), historySize)])
	h.ReplayPager = p.pager(historyRoute, "replays", replaysFrom, historySize, len(h.Replays), len(replays) > historySize)

	decisions, err := r.backend.Decisions(ctx, h.Group, decisionsFrom, historySize+1)
	if err != nil {
		return nil, err
	}
	h.Decisions = decisions[:min(len(decisions), historySize)]
	h.DecisionPager = p.pager(historyRoute, "decisions", decisionsFrom, historySize, len(h.Decisions), len(decisions) > historySize)
	return r.page(historyTemplate, "Dead-letter activity", h), nil
}
