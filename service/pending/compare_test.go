package pending

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
)

const backlogRecords = 6

var wholeLog = kafkaadmin.Bounds{End: backlogRecords + 1, Stable: backlogRecords + 1}

// twoBacklogs is a partition with one timer, and then due records for two targets.
type twoBacklogs struct {
	t       *testing.T
	records []delay.Record
	commits map[string]string // the bits in a name say which due records were sent
}

func newTwoBacklogs(t *testing.T) *twoBacklogs {
	f := &twoBacklogs{t: t, commits: predictedCommits(t)}
	add := func(target string, after int64) {
		headers := []delay.Header{header(delay.HeaderTargetTopic, target), header(delay.HeaderDelayMS, strconv.FormatInt(after, 10))}
		f.records = append(f.records, delay.Record{Topic: modelTopic, Offset: int64(len(f.records)), Timestamp: modelBase, Headers: headers})
	}
	add("orders", time.Hour.Milliseconds())
	for i := range int64(backlogRecords) {
		add([]string{"orders", "payments"}[i%2], i+1)
	}
	return f
}

func (f *twoBacklogs) compare(ours, theirs string, log kafkaadmin.Bounds) offset.Order {
	partition := func(name string) *Partition {
		require.Contains(f.t, f.commits, name)
		return NewPartition(modelSource, kafkaadmin.TopicInfo{Name: modelTopic}, 0, log, connection.Committed{Metadata: f.commits[name]}, time.Now())
	}
	order, err := CompareByRecords(f.t.Context(), memoryLog{f.records}, partition(ours), partition(theirs))
	require.NoError(f.t, err)
	return order
}

func TestRecordsOrderPredictedCommitsByWhatTheyHaveSent(t *testing.T) {
	f := newTwoBacklogs(t)
	for ours := range 1 << backlogRecords {
		for theirs := range 1 << backlogRecords {
			want := offset.Same
			if ours&^theirs != 0 {
				want |= offset.Ahead
			}
			if theirs&^ours != 0 {
				want |= offset.Behind
			}
			require.Equal(t, want, f.compare(fmt.Sprintf("backlog %06b", ours), fmt.Sprintf("backlog %06b", theirs), wholeLog), "%06b, %06b", ours, theirs)
		}
	}
}

func TestRecordsOrderNoCommitsIfOneIsMissingOrHoldsDiffer(t *testing.T) {
	f := newTwoBacklogs(t)
	deleted, truncated := wholeLog, wholeLog
	deleted.Start = 1
	truncated.End, truncated.Stable = backlogRecords, backlogRecords
	for _, log := range []kafkaadmin.Bounds{deleted, truncated} {
		require.Equal(t, offset.Diverged, f.compare("backlog 000011", "backlog 000001", log), "%+v", log)
	}
	require.Equal(t, offset.Diverged, f.compare("backlog 000011", "held backlog 000001", wholeLog))
	require.Equal(t, offset.Ahead, f.compare("held backlog 000011", "held backlog 000001", wholeLog))
}
