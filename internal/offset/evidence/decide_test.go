package evidence

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
)

var (
	topicID = offset.TopicID{1}
	now     = time.UnixMilli(1_000_000)
)

// commitAt returns the metadata of a commit below which everything is complete.
func commitAt(id offset.TopicID, at int64) string {
	return testcommit.Empty(offset.Options{TopicID: id, Start: at})
}

func checkpoint(at int64) Traces {
	return Traces{Checkpoint: &Checkpoint{TopicID: topicID, Offset: at}}
}

func otherAt(at int64) Traces {
	return Traces{Others: []OtherCommit{{Group: "old", Offset: at, Metadata: commitAt(topicID, at)}}}
}

// complete gives the facts a log of 100 records that are a minute old.
func complete(f Facts) Facts {
	f.TopicID, f.LogEnd, f.Now, f.FirstWritten = topicID, 100, now, now.Add(-time.Minute)
	return f
}

func TestDecide(t *testing.T) {
	own := commitAt(topicID, 10)
	for name, tt := range map[string]struct {
		facts  Facts
		action Action
		why    string
	}{
		"first start":                    {Facts{Committed: -1, KeptFor: time.Hour}, Send, ""},
		"own commit":                     {Facts{Committed: 10, Metadata: own, Traces: checkpoint(5)}, Send, ""},
		"own commit, other group behind": {Facts{Committed: 10, Metadata: own, Traces: otherAt(10)}, Send, ""},
		"own commit, other group ahead":  {Facts{Committed: 10, Metadata: own, Traces: otherAt(11)}, Hold, `"old" has continued`},
		"mirrored":                       {Facts{Committed: 10, Metadata: commitAt(offset.TopicID{2}, 10)}, Hold, "another topic id"},
		"damaged":                        {Facts{Committed: 10, Metadata: own[:20]}, Hold, "damaged"},
		"foreign":                        {Facts{Committed: 10, Metadata: "x"}, SendAndWarn, "by another program"},
		"foreign, exactly-once":          {Facts{Committed: 10, Metadata: "x", ExactlyOnce: true}, Hold, "exactly-once"},
		"set back":                       {Facts{Committed: 9, Traces: checkpoint(10)}, SendAndWarn, "set back"},
		"set back, metadata kept":        {Facts{Committed: 9, Metadata: own}, SendAndWarn, "set back"},
		"set back during a hold":         {Facts{Committed: 9, Traces: Traces{Checkpoint: &Checkpoint{Offset: 10, Held: true}}}, Hold, "offset 10"},
		"set to the same":                {Facts{Committed: 10, Traces: checkpoint(10)}, Hold, "offset 10"},
		"set below another group":        {Facts{Committed: 9, Traces: otherAt(10)}, Hold, `"old" has read`},
		"set, progress of 0.3.0":         {Facts{Committed: 9, Traces: Traces{HasProgress: true}}, Hold, "progress topic lists"},
		"set, no evidence":               {Facts{Committed: 9}, SendAndWarn, "by hand"},
		"deleted":                        {Facts{Committed: -1, Traces: checkpoint(0)}, Hold, "no commit"},
		"recreated topic":                {Facts{Committed: -1, Traces: Traces{HasProgress: true, Checkpoint: &Checkpoint{TopicID: offset.TopicID{2}}}}, Send, ""},
		"expired":                        {Facts{Committed: -1, KeptFor: time.Second}, Hold, "commits expire"},
		"progress topic down":            {Facts{Committed: -1, Traces: Traces{ProgressErr: "no leader"}}, Hold, "no leader"},
		"search for groups failed":       {Facts{Committed: -1, Traces: Traces{OthersErr: "timeout"}}, SendAndWarn, "timeout"},
		"another framework's retries":    {Facts{Metadata: offset.Candidate, FrameworkBelow: 3}, Hold, "Spring Kafka"},
	} {
		t.Run(name, func(t *testing.T) {
			d := Decide(complete(tt.facts))
			require.Equal(t, tt.action, d.Action)
			require.Contains(t, d.Why, tt.why)
			require.Equal(t, tt.action != Send, d.ReadFirst)
			require.Equal(t, tt.action == Hold, d.Hold != nil)
		})
	}
}

func TestNothingIsHeldWithoutRecordsToRead(t *testing.T) {
	f := complete(Facts{Committed: 100, Traces: checkpoint(10)})
	f.FirstWritten = time.Time{}
	require.Equal(t, Decision{StrictFrom: 100}, Decide(f))
}

func TestFindGap(t *testing.T) {
	for name, tt := range map[string]struct {
		facts       Facts
		lost        int64
		unaccounted string
	}{
		"whole log":                 {facts: Facts{Committed: -1}},
		"deleted, no evidence":      {facts: Facts{Committed: -1, LogStart: 30}, unaccounted: "offsets 0 to 29"},
		"deleted and complete":      {facts: Facts{Committed: -1, LogStart: 30, Traces: checkpoint(30)}},
		"deleted above checkpoint":  {facts: Facts{Committed: -1, LogStart: 30, Traces: checkpoint(20)}, lost: 10},
		"deleted above other group": {facts: Facts{Committed: -1, LogStart: 30, Traces: otherAt(25)}, lost: 5},
		"deleted above the marker":  {facts: Facts{Committed: 20, Metadata: offset.Candidate, LogStart: 30}, unaccounted: "offsets 20 to 29"},
		"reset to earliest":         {facts: Facts{Committed: 30, LogStart: 30, Traces: checkpoint(20)}, lost: 10},
		"reset to latest":           {facts: Facts{Committed: 100, LogStart: 30, Traces: checkpoint(20)}, lost: 10, unaccounted: "offsets 30 to 99"},
		"set back":                  {facts: Facts{Committed: 5, Traces: checkpoint(20)}},
		"own commit":                {facts: Facts{Committed: 10, Metadata: commitAt(topicID, 10), LogStart: 30}},
	} {
		t.Run(name, func(t *testing.T) {
			gap := FindGap(complete(tt.facts))
			require.Equal(t, tt.lost, gap.Lost)
			require.Contains(t, gap.Unaccounted, tt.unaccounted)
			require.Equal(t, tt.unaccounted == "", gap.Unaccounted == "")
		})
	}
}

func TestOnlyStoppedGroupThatReadNothingIsDisregarded(t *testing.T) {
	behindPending := offset.New(offset.Options{TopicID: topicID})
	behindPending.Read(0, 900, 1, false)
	behindPending.Read(1, 100, 1, false)
	behindPending.Due(1, 100)
	behindPending.Complete(1, 100)
	for name, tt := range map[string]struct {
		other OtherCommit
		want  Action
	}{
		"stopped":                     {OtherCommit{Metadata: commitAt(topicID, 0), Stopped: true}, Send},
		"running":                     {OtherCommit{Metadata: commitAt(topicID, 0)}, Hold},
		"has read":                    {OtherCommit{Offset: 1, Metadata: commitAt(topicID, 1), Stopped: true}, Hold},
		"its first record is pending": {OtherCommit{Metadata: testcommit.Exact(t, behindPending).Metadata, Stopped: true}, Hold},
		"the same, by due time":       {OtherCommit{Metadata: testcommit.Predicted(t, behindPending).Metadata, Stopped: true}, Hold},
		"later release":               {OtherCommit{Metadata: "ds9.AAAA", Stopped: true}, Hold},
	} {
		require.Equal(t, tt.want, Decide(complete(Facts{Committed: -1, Traces: Traces{Others: []OtherCommit{tt.other}}})).Action, name)
	}
}

func TestCheckpointWithoutTopicIDIsDisregardedOnlyIfTheLogBeganAfterIt(t *testing.T) {
	for name, tt := range map[string]struct {
		id               offset.TopicID
		first, timestamp int64
		appendTime       bool
		want             Action
	}{
		"recreated":            {timestamp: 101, appendTime: true, want: Send},
		"same millisecond":     {timestamp: 100, appendTime: true, want: Hold},
		"offset 0 is deleted":  {first: 1, timestamp: 101, appendTime: true, want: Hold},
		"producer's timestamp": {timestamp: 101, want: Hold},
		"with topic ids":       {id: topicID, timestamp: 101, appendTime: true, want: Hold},
	} {
		f := Facts{TopicID: tt.id, Committed: -1, LogEnd: 9, Traces: Traces{Checkpoint: &Checkpoint{TopicID: tt.id}, CheckpointAt: time.UnixMilli(100)}}
		f.SetFirstRecord(tt.first, tt.timestamp, tt.appendTime)
		require.Equal(t, tt.want, Decide(f).Action, name)
	}
}
