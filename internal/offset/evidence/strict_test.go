package evidence

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
)

func TestOnlyEvidenceMovesRefusalsBelowLogEnd(t *testing.T) {
	tracker := offset.New(offset.Options{TopicID: topicID, Start: 10})
	tracker.ScopeNames(true, 100)
	tracker.BeginStrict(7)
	strict := testcommit.Exact(t, tracker).Metadata
	saved := Traces{Checkpoint: &Checkpoint{TopicID: topicID, Offset: 10, Commit: strict}}
	for name, tt := range map[string]struct {
		facts Facts
		want  int64
	}{
		"first start":              {Facts{Committed: -1}, 0},
		"old log":                  {Facts{Committed: -1, KeptFor: time.Second}, 100},
		"set by hand":              {Facts{Committed: 5}, 100},
		"own commit":               {Facts{Committed: 10, Metadata: commitAt(topicID, 10), Traces: saved}, 100},
		"checkpoint without it":    {Facts{Committed: -1, Traces: checkpoint(5)}, 100},
		"checkpoint with it":       {Facts{Committed: -1, Traces: saved}, 7},
		"set back, and checkpoint": {Facts{Committed: 0, Traces: saved}, 7},
		"other group without it":   {Facts{Committed: -1, Traces: otherAt(10)}, 100},
		"other group with it":      {Facts{Committed: -1, Traces: Traces{Others: []OtherCommit{{Group: "old", Offset: 10, Metadata: strict}}}}, 7},
	} {
		require.Equal(t, tt.want, Decide(complete(tt.facts)).StrictFrom, name)
	}
}
