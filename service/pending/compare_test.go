package pending

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
)

// twoBacklogs is a partition with one timer, and then due records for two targets.
type twoBacklogs struct {
	*fixture

	records []*Detail
	log     *fetch.Fetcher
}

const backlogRecords = 6

func newTwoBacklogs(t *testing.T, b testkafka.Broker) *twoBacklogs {
	f := &twoBacklogs{fixture: newFixture(t, b, nil)}
	f.produce(f.delayed("", "later", time.Hour))
	for i := range backlogRecords {
		f.produce(f.record("", "due", delay.HeaderTargetTopic, []string{"orders", "payments"}[i%2], delay.HeaderDelayMS, "0"))
	}
	for at := range int64(backlogRecords + 1) {
		f.records = append(f.records, f.show(at))
	}
	var err error
	f.log, err = setup.Fetcher(f.config)
	require.NoError(t, err)
	t.Cleanup(f.log.Close)
	return f
}

// afterSending returns the partition with a commit that has completed the due records whose bits are set.
func (f *twoBacklogs) afterSending(sent uint, hold *offset.Hold, log kafkaadmin.Bounds) *Partition {
	tracker := f.tracker(1)
	tracker.SetHold(hold)
	for i, r := range f.records {
		at, due, lane := int64(i), r.Due.UnixMilli(), offset.LaneOf(r.Target)
		tracker.Read(at, due, lane, false)
		if i == 0 {
			continue
		}
		tracker.Due(at, due, lane)
		if sent&(1<<(i-1)) != 0 {
			tracker.Complete(at, due, lane)
		}
	}
	e := tracker.Encode(4096)
	commit := connection.Committed{Offset: e.Offset, Metadata: e.Metadata}
	return NewPartition(f.sources.Of(f.topic), kafkaadmin.TopicInfo{Name: f.topic, ID: f.id()}, 1, log, commit, time.Now())
}

func (f *twoBacklogs) compare(ours, theirs *Partition) offset.Order {
	order, err := CompareByRecords(f.t.Context(), f.log, ours, theirs)
	require.NoError(f.t, err)
	return order
}

var wholeLog = kafkaadmin.Bounds{End: backlogRecords + 1, Stable: backlogRecords + 1}

func TestRecordsOrderCommitsByWhatTheyHaveSent(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newTwoBacklogs(t, b)
		random := rand.New(rand.NewPCG(1, 2))
		for range 10 {
			some, others := random.UintN(1<<backlogRecords), random.UintN(1<<backlogRecords)
			for _, sent := range [][2]uint{{some, some}, {some, others}, {some | others, some}, {some & others, some}} {
				want := offset.Same
				if sent[0]&^sent[1] != 0 {
					want |= offset.Ahead
				}
				if sent[1]&^sent[0] != 0 {
					want |= offset.Behind
				}
				require.Equal(t, want, f.compare(f.afterSending(sent[0], nil, wholeLog), f.afterSending(sent[1], nil, wholeLog)), "%06b", sent)
			}
		}
	})
}

func TestRecordsOrderNoCommitsIfOneIsMissingOrHoldsDiffer(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newTwoBacklogs(t, b)
		deleted, truncated := wholeLog, wholeLog
		deleted.Start = 1
		truncated.End, truncated.Stable = backlogRecords, backlogRecords
		for _, log := range []kafkaadmin.Bounds{deleted, truncated} {
			require.Equal(t, offset.Diverged, f.compare(f.afterSending(0b11, nil, log), f.afterSending(0b1, nil, log)), "%+v", log)
		}
		hold := &offset.Hold{Below: 1, Due: 1}
		require.Equal(t, offset.Diverged, f.compare(f.afterSending(0b11, nil, wholeLog), f.afterSending(0b1, hold, wholeLog)))
		require.Equal(t, offset.Ahead, f.compare(f.afterSending(0b11, hold, wholeLog), f.afterSending(0b1, hold, wholeLog)))
	})
}
