package store

import (
	"context"
	"slices"

	"delay-scheduler/service/deadletter"
)

// merges counts the dead letters that a replay has merged into identical ones.
type merges struct {
	Sent   int64         `json:"sent,omitempty"`
	Unsent []unsentMerge `json:"unsent,omitempty"`
}

// unsentMerge counts those of one batch that is not yet recorded as sent.
type unsentMerge struct {
	Log   int64 `json:"log"`
	From  int64 `json:"from"`
	Count int64 `json:"count"`
}

// Merging implements deadletter.Journal.
func (s *Store) Merging(ctx context.Context, id string, resumes int64, log deadletter.Log, from, count int64) error {
	return s.write(ctx, "record a replay's merged records", func(t *txn) error {
		a, err := loadOwned(ctx, t, id, resumes)
		if err != nil {
			return err
		}
		row, _, err := position(ctx, t, log)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(a.merges.Unsent, func(m unsentMerge) bool { return m.Log == row && m.From == from })
		a.merges.Unsent = append(others, unsentMerge{Log: row, From: from, Count: count})
		return a.saveRequest(ctx, t)
	})
}

// countMerges counts the merged dead letters of a partition's batches below an offset as sent.
func countMerges(ctx context.Context, t *txn, id string, log, below int64) error {
	a, err := loadReplay(ctx, t, id)
	if err != nil || len(a.merges.Unsent) == 0 {
		return err
	}
	var unsent []unsentMerge
	for _, m := range a.merges.Unsent {
		if m.Log == log && m.From < below {
			a.merges.Sent += m.Count
		} else {
			unsent = append(unsent, m)
		}
	}
	a.merges.Unsent = unsent
	return a.saveRequest(ctx, t)
}
