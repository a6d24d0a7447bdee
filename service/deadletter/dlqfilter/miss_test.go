package dlqfilter

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

// byKey is a Searcher that maps the key of each dead letter to what is shown of it.
type byKey map[string]string

func (byKey) Groups(context.Context, deadletter.Filter, []deadletter.GroupState) ([]deadletter.Group, error) {
	return nil, nil
}

func (s byKey) List(ctx context.Context, f deadletter.Filter, _ deadletter.Order) (l deadletter.Listing, _ error) {
	if shown, found := s[*f.Key]; found {
		l.Incidents = []deadletter.Incident{{Key: []byte(shown)}}
	}
	return l, ctx.Err()
}

func TestMissOfNumberNamesOnlyABinaryKeyThatIsShown(t *testing.T) {
	const integer = "\x00\x00\x12\x67"
	f := &deadletter.Filter{Key: new("4711")}
	require.Contains(t, ExplainMiss(t.Context(), byKey{integer: integer}, f), "search for the key hex:00001267.")
	require.Equal(t, ExplainMiss(t.Context(), byKey{}, f), ExplainMiss(t.Context(), byKey{integer: `"***"`}, f))

	stopped, stop := context.WithCancel(t.Context())
	stop()
	require.Contains(t, ExplainMiss(stopped, byKey{}, f), "try hex:0000000000001267; a search for that failed")
}
