package deadletter

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// find searches the targets for the records of an intent. With ErrUnverifiable, the result has those that it could find.
func (j *replayJob) find(ctx context.Context, p Producer, m Checkpoint) (found map[int64]delay.Position, err error) {
	err = j.retry(ctx, isRetriable, func(ctx context.Context) (err error) {
		found, err = p.Find(ctx, m)
		return err
	})
	return found, err
}

// recoverIntent marks as sent what the targets have of an interrupted batch. gap says why they may have had more.
func (j *replayJob) recoverIntent(ctx context.Context, p Producer, log Log, m Checkpoint) (gap string, err error) {
	unsent, err := j.unsentBelow(ctx, log, m.Below, m.Until, 1)
	if err != nil || len(unsent) == 0 {
		return "", err
	}
	found, err := j.find(ctx, p, m)
	switch {
	case errors.Is(err, ErrUnverifiable), errors.Is(err, ErrStuck) && j.again:
		gap = err.Error()
	case err != nil:
		return "", err
	}
	b, err := j.foundBatch(ctx, log, found, m.Until)
	if err == nil {
		err = j.recordWritten(ctx, b, found)
	}
	if err != nil {
		return "", err
	}
	unsent, err = j.unsentBelow(ctx, log, m.Below, m.Until, 1)
	if len(unsent) == 0 {
		gap = ""
	}
	return gap, err
}

// unsentBelow returns up to limit offsets in a range that the replay has yet to send.
func (j *replayJob) unsentBelow(ctx context.Context, log Log, from, below int64, limit int) (offsets []int64, err error) {
	var items []Item
	err = j.retryStore(ctx, func(ctx context.Context) (err error) {
		items, err = j.journal.Items(ctx, j.id, log, from, limit)
		return err
	})
	for _, item := range items {
		if item.Position.Offset < below {
			offsets = append(offsets, item.Position.Offset)
		}
	}
	return offsets, err
}

// foundBatch returns a batch whose repeats are the dead letters that were merged into the found records. A record names only the
// first of them, so it compares the dead letters again.
func (j *replayJob) foundBatch(ctx context.Context, log Log, found map[int64]delay.Position, until int64) (*replayBatch, error) {
	b := &replayBatch{log: log, repeats: map[int64][]int64{}}
	if len(found) == 0 {
		return b, nil
	}
	req := j.req
	req.Stale = true // Those that have expired since were sent all the same.
	l := loader{replayJob: newReplayJob(j.Replayer, Replay{ID: j.id, Request: req}), log: log, next: b}
	byOrigin := map[[2]uint64][]int{} // the indexes of the found letters in b
	r := j.cluster.refetcher(log, j.opts.Patience)
	r.Missing = func(int64, string) {}
	r.Found = l.restoring(func(ctx context.Context, rec *delay.Record) error {
		n := len(b.letters)
		err := l.collect(ctx, rec)
		b.skips = nil
		if len(b.letters) == n {
			return err
		}
		id := b.letters[n].id
		origin := [2]uint64{uint64(id.offset), id.key}
		if _, ok := found[rec.Offset]; ok && id.known() {
			byOrigin[origin] = append(byOrigin[origin], n)
			return nil
		}
		if i := slices.IndexFunc(byOrigin[origin], func(i int) bool { return b.identical(i, n) }); i >= 0 {
			first := b.letters[byOrigin[origin][i]].offset
			b.repeats[first] = append(b.repeats[first], rec.Offset)
		}
		b.records = b.records[:n]
		b.letters = b.letters[:n]
		return nil
	})
	for from := slices.Min(slices.Collect(maps.Keys(found))); ; {
		offsets, err := j.unsentBelow(ctx, log, from, until, j.opts.Batch)
		if err != nil || len(offsets) == 0 {
			return b, err
		}
		from = offsets[len(offsets)-1] + 1
		if err := r.Read(ctx, offsets, false); errors.Is(err, refetch.ErrRecreated) {
			return b, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// recordWritten marks a part of a batch as sent: the dead letters that have a position, and those that were merged into them.
func (j *replayJob) recordWritten(ctx context.Context, b *replayBatch, positions map[int64]delay.Position) error {
	if len(positions) == 0 {
		return nil
	}
	offsets := slices.SortedFunc(maps.Keys(positions), func(x, y int64) int { return cmp.Compare(positions[x].Offset, positions[y].Offset) })
	var merged []int64
	trace := runBuilder{at: j.opts.Now()}
	for _, at := range offsets {
		merged = append(merged, b.repeats[at]...)
		trace.add(positions[at], at, len(b.repeats[at]))
	}
	return j.retryStore(ctx, func(ctx context.Context) error {
		if j.traces() && len(trace.runs) > 0 {
			if err := j.journal.Wrote(ctx, j.id, b.log, trace.runs); err != nil {
				return err
			}
		}
		return j.journal.Written(ctx, j.id, b.log, offsets, merged)
	})
}

// endIntent deletes the intent of a batch whose outcome the journal has. It keeps it for a journal that ends with its process.
func (j *replayJob) endIntent(ctx context.Context, p Producer, m Checkpoint) error {
	if !j.hasStore() {
		return nil
	}
	return j.retry(ctx, isRetriable, func(ctx context.Context) error { return p.EndIntent(ctx, m) })
}
