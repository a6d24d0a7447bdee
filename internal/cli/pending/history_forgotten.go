package pending

import (
	"context"
	"sync"

	"delay-scheduler/internal/cluster/forgotten"
	"delay-scheduler/internal/pending"
)

// gapForgotten is only the command's. The API and the console do not search the whole cluster for each request.
const gapForgotten pending.GapKind = "forgotten"

// history is History, and also names the topics that nobody reads, in which the key may have records too.
func (s *session) history(ctx context.Context, q pending.HistoryQuery, lookups pending.HistoryLookups, tell pending.Progress) (*pending.Timeline, error) {
	var search sync.WaitGroup
	defer search.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var topics []string
	if len(q.Filter.Sources) == 0 {
		search.Go(func() { topics = forgotten.Find(ctx, s.config) })
	}
	t, err := s.History(ctx, q, lookups, tell)
	if err != nil {
		return nil, err
	}
	search.Wait()
	if len(topics) > 0 {
		t.Gaps = append(t.Gaps, pending.Gap{
			Kind: gapForgotten, Places: topics,
			Detail: "Topics with the scheduler's headers that nobody reads, so their records are not sent: add yours to sources",
		})
	}
	return t, nil
}
