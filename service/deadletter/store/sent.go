package store

import (
	"context"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// SentAndAlive implements deadletter.Store. It attributes a record to a replay as link does.
func (s *Store) SentAndAlive(ctx context.Context, id string, records []deadletter.ReplayedRecord) (own []deadletter.ReplayedRecord, err error) {
	byPartition := map[delay.Position][]deadletter.ReplayedRecord{}
	for _, r := range records {
		partition := delay.Position{Topic: clean(r.From.Topic), Partition: r.From.Partition}
		byPartition[partition] = append(byPartition[partition], r)
	}
	err = s.read(ctx, "look up what a replay has sent", func(t *txn) error {
		own = nil
		replay, err := replayID(ctx, t, id)
		if err != nil {
			return err
		}
		for partition, records := range byPartition {
			logs, err := logsAt(ctx, t, partition)
			if err != nil {
				return err
			}
			for some := range slices.Chunk(records, 1000) {
				found, err := sentAndAlive(ctx, t, replay, logs, some)
				if err != nil {
					return err
				}
				own = append(own, found...)
			}
		}
		return nil
	})
	return own, err
}

func sentAndAlive(ctx context.Context, t *txn, replay int64, logs []int64, records []deadletter.ReplayedRecord) ([]deadletter.ReplayedRecord, error) {
	offsets := make([]int64, len(records))
	for i, r := range records {
		offsets[i] = r.From.Offset
	}
	byOffset, err := replayItems(ctx, t, logs, offsets)
	var own []deadletter.ReplayedRecord
	for _, r := range records {
		item := latest(byOffset[r.From.Offset], moment(r.At))
		if item != nil && item.replay == replay && item.sent && !item.again {
			own = append(own, r)
		}
	}
	return own, err
}
