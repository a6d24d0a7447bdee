package evidence

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
)

func afterCleanStop() Facts {
	c, _ := CheckpointOf("a-delay", 0, topicID, 10, commitAt(topicID, 10))
	c.Drained = true
	return complete(Facts{Committed: -1, KeptFor: time.Hour, Traces: Traces{Checkpoint: &c, CheckpointAge: 2 * time.Hour}})
}

func TestCheckpointReplacesOnlyAnExpiredCommit(t *testing.T) {
	predicted := offset.New(offset.Options{TopicID: topicID, Start: 10})
	predicted.Read(10, 900, 1, false)
	predicted.Read(11, 100, 1, false)
	predicted.Due(11, 100)
	predicted.Complete(11, 100)
	for name, change := range map[string]func(*Facts){
		"set by hand":                   func(f *Facts) { f.Committed = 10 },
		"deleted":                       func(f *Facts) { f.CheckpointAge = time.Hour },
		"younger than Kafka's default":  func(f *Facts) { f.KeptFor = 0 },
		"recreated topic":               func(f *Facts) { f.TopicID = offset.TopicID{2} },
		"no topic id":                   func(f *Facts) { f.TopicID = offset.TopicID{} },
		"checkpoint without a topic id": func(f *Facts) { f.Checkpoint.TopicID = offset.TopicID{} },
		"another group has read":        func(f *Facts) { f.Others = otherAt(5).Others },
		"other groups are unknown":      func(f *Facts) { f.OthersErr = "timeout" },
		"checkpoint of 0.5.0":           func(f *Facts) { f.Checkpoint.Commit = "" },
		"commit for another offset":     func(f *Facts) { f.Checkpoint.Offset++ },
		"predicted commit":              func(f *Facts) { f.Checkpoint.Commit = testcommit.Predicted(t, predicted).Metadata },
	} {
		f := afterCleanStop()
		require.NotNil(t, f.ExpiredCommit())
		change(&f)
		require.Nil(t, f.ExpiredCommit(), name)
	}
}

func TestDecideWithRestoredCommit(t *testing.T) {
	overdue := &offset.Hold{From: 10, Below: 100, Due: now.UnixMilli()}
	for name, tt := range map[string]struct {
		change func(*Facts)
		hold   *offset.Hold
		why    string
	}{
		"clean stop":   {change: func(*Facts) {}},
		"crash":        {func(f *Facts) { f.Checkpoint.Drained = false }, overdue, "did not stop cleanly"},
		"exactly-once": {func(f *Facts) { f.ExactlyOnce = true }, overdue, "exactly-once"},
		"unknown retention": {change: func(f *Facts) {
			f.KeptFor = 0
			f.CheckpointAge = DefaultKeptFor + time.Second
		}},
		"nothing to read": {change: func(f *Facts) {
			f.ExactlyOnce = true
			f.FirstWritten = time.Time{}
		}},
	} {
		f := afterCleanStop()
		tt.change(&f)
		require.NotNil(t, f.ExpiredCommit(), name)
		f.RestoreCommit()
		d := Decide(f)
		require.Equal(t, tt.hold, d.Hold, name)
		require.Equal(t, tt.hold == nil, d.Action == Send, name)
		require.Contains(t, d.Why, tt.why, name)
		require.True(t, d.ReadFirst, name)
	}
}
