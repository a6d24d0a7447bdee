package evidence

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPredecessorHasAllThatAnyGroupHasSent(t *testing.T) {
	commit := func(at int64) func(*Facts) {
		return func(f *Facts) { f.Committed, f.Metadata = at, commitAt(topicID, at) }
	}
	for name, tt := range map[string]struct {
		change func(*Facts)
		found  bool
	}{
		"we are new":               {func(*Facts) {}, true},
		"we are behind":            {commit(5), true},
		"we are as far":            {commit(10), false},
		"we are ahead":             {commit(15), false},
		"our offset is set":        {func(f *Facts) { f.Committed = 5 }, false},
		"our commit is deleted":    {func(f *Facts) { f.Checkpoint = checkpoint(15).Checkpoint }, false},
		"it has members":           {func(f *Facts) { f.Others[0].Stopped = false }, false},
		"a third group has read":   {func(f *Facts) { f.Others = append(f.Others, otherAt(7).Others...) }, false},
		"it read an earlier topic": {func(f *Facts) { f.TopicID[0]++ }, false},
	} {
		f := complete(Facts{Committed: -1, Traces: otherAt(10)})
		f.Others[0].Stopped = true
		tt.change(&f)
		require.Equal(t, tt.found, f.Predecessor() != nil, name)
	}
}
