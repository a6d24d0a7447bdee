package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// checkProgress keeps a replay from overwriting the checkpoint of another one whose progress the journal has lost.
func (j *replayJob) checkProgress(ctx context.Context, topic string, checkpoints []Checkpoint) error {
	return j.retryStore(ctx, func(ctx context.Context) error {
		return j.journal.CheckProgress(ctx, j.id, map[string][]Checkpoint{topic: checkpoints})
	})
}

// refreshIntents reads Request.Checkpoints again where they have an intent, which a recovery may have ended since.
func (r *Replayer) refreshIntents(ctx context.Context, req *Request) error {
	var topics []Tally
	for topic, checkpoints := range req.Checkpoints {
		if slices.ContainsFunc(checkpoints, func(m Checkpoint) bool { return m.Intent != "" }) {
			topics = append(topics, Tally{Name: topic})
		}
	}
	if len(topics) == 0 {
		return nil
	}
	fresh, err := r.readCheckpoints(ctx, topics)
	for _, t := range topics {
		req.Checkpoints[t.Name] = fresh[t.Name]
	}
	return err
}

// readCheckpoints returns Request.Checkpoints for a new replay of the topics. It asks Kafka only if a replay may be unfinished.
func (r *Replayer) readCheckpoints(ctx context.Context, topics []Tally) (map[string][]Checkpoint, error) {
	if r.cluster.Checkpoints == nil {
		return nil, nil
	}
	recent, err := r.recent(ctx)
	if err != nil {
		return nil, err
	}
	if len(recent) < recentReplays && !slices.ContainsFunc(recent, func(a Replay) bool { return a.Left > 0 }) {
		return nil, nil
	}
	found := map[string][]Checkpoint{}
	retriable := func(err error) bool { return !errors.Is(err, ErrStuck) }
	for _, t := range topics {
		err := r.retry(ctx, retriable, func(ctx context.Context) (err error) {
			ctx, cancel := context.WithTimeout(ctx, r.opts.Patience)
			defer cancel()
			found[t.Name], err = r.cluster.Checkpoints(ctx, t.Name)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("read the replay checkpoints of %s: %w", t.Name, brokerError{err})
		}
	}
	return found, nil
}
