package main

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

const commitPollInterval = 200 * time.Millisecond

// commitTimes lists, for each source partition, when the group's commit changed.
type commitTimes map[topicPartition][]time.Time

// missed reports whether a record that was delivered at the time sent may still have been uncommitted at the time kill. That is
// so if partition p had fewer than two commits in between: the first may have been built before the record was acknowledged.
func (c commitTimes) missed(p topicPartition, sent, kill time.Time) bool {
	commits := 0
	for _, at := range c[p] {
		if at.After(sent) && at.Before(kill) {
			commits++
		}
	}
	return len(c[p]) > 0 && commits < 2 && sent.Before(kill) && kill.Sub(sent) < recovery
}

// commitWatch collects the times at which each source partition's commit changed during a run.
type commitWatch struct {
	mu    sync.Mutex // protects times
	times commitTimes
}

func (w *commitWatch) add(p topicPartition, at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.times == nil {
		w.times = commitTimes{}
	}
	w.times[p] = append(w.times[p], at)
}

func (w *commitWatch) snapshot() commitTimes {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.times)
}

// watchCommits polls the group's commits and records when each changes. It runs only if kills can cause duplicates. A change gets
// the time of the previous poll, which is the earliest at which the new commit can have been stored.
func (r *run) watchCommits(ctx context.Context) error {
	if r.o.delivery != atLeastOnce || r.o.kills == 0 && r.o.attach == "" {
		return nil
	}
	adm, last, previous := kadm.NewClient(r.client), map[topicPartition]commit{}, time.Now()
	tick := time.NewTicker(commitPollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		began := time.Now()
		offsets, err := adm.FetchOffsets(ctx, r.groupID())
		if err != nil {
			continue // The coordinator may be restarting.
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			if p, c := (topicPartition{o.Topic, o.Partition}), (commit{o.At, o.Metadata}); o.Err == nil && last[p] != c {
				last[p] = c
				r.commits.add(p, previous)
			}
		})
		previous = began
	}
}
