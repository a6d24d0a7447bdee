package pendingcmd

import (
	"context"
	"sync"
	"time"

	"delay-scheduler/service/cluster/forgotten"
	"delay-scheduler/service/history"
	"delay-scheduler/service/pending"
)

// gapForgotten is only the command's. The API and the console do not search the whole cluster for each request.
const gapForgotten history.GapKind = "forgotten"

// forgottenGrace is how long a history with events waits for the search, which asks about every group of the cluster.
const forgottenGrace = 250 * time.Millisecond

// history is History, and also names the topics that nobody reads, in which the key may have records too.
func (s *session) history(ctx context.Context, q history.Query, lookups history.Lookups, tell pending.OnRead) (*history.Timeline, error) {
	read := func(ctx context.Context) (*history.Timeline, error) {
		return history.Read(ctx, s.Service, q, lookups, tell)
	}
	if len(q.Filter.Sources) > 0 {
		return read(ctx)
	}
	return withForgotten(ctx, read, func(ctx context.Context) []string { return forgotten.Find(ctx, s.config) })
}

func withForgotten(ctx context.Context, read func(context.Context) (*history.Timeline, error), find func(context.Context) []string) (*history.Timeline, error) {
	var search sync.WaitGroup
	defer search.Wait()
	searchCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	var topics []string
	search.Go(func() { topics = find(searchCtx) })
	t, err := read(ctx)
	if err != nil {
		return nil, err
	}
	if len(t.Events) > 0 {
		defer time.AfterFunc(forgottenGrace, cancel).Stop()
	}
	search.Wait()
	if len(topics) > 0 {
		t.Gaps = append(t.Gaps, history.Gap{
			Kind: gapForgotten, Places: topics,
			Detail: "Topics with the scheduler's headers that nobody reads, so their records are not sent: add yours to sources",
		})
	}
	return t, nil
}
