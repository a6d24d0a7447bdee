package deadletter

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testfields"
)

// A scan would otherwise take a request with another filter for one to resume, and leave out records.
func TestScanIDDependsOnEveryFilterField(t *testing.T) {
	testfields.Each(t, []string{"NullKey"}, func(t *testing.T, _ string, f Filter) {
		if scanID(Request{Filter: f}) == scanID(Request{}) {
			require.ErrorIs(t, scannable(&f), ErrNoStore)
		}
	})
}

// plainStore is another program's store. It knows no filter by content, and panics if it is asked anything.
type plainStore struct{ Store }

func TestStoreThatMayIgnoreContentGetsNoSuchFilter(t *testing.T) {
	d := &storeOperations{store: plainStore{}}
	f := Filter{Fields: []string{"channel=sms"}}
	for name, call := range map[string]func(context.Context) (any, error){
		"list":   func(ctx context.Context) (any, error) { return d.List(ctx, f, Order{}) },
		"count":  func(ctx context.Context) (any, error) { return d.Count(ctx, f) },
		"stats":  func(ctx context.Context) (any, error) { return d.Stats(ctx, f) },
		"groups": func(ctx context.Context) (any, error) { return d.Groups(ctx, f, nil) },
		"page":   func(ctx context.Context) (any, error) { return d.GroupPage(ctx, GroupQuery{Filter: f}) },
		"change": func(ctx context.Context) (any, error) { return d.Change(ctx, Change{Action: Discard, Filter: f}) },
		"replay": func(ctx context.Context) (any, error) { return d.Replay(ctx, Request{Filter: f}, nil) },
	} {
		_, err := call(t.Context())
		require.ErrorIs(t, err, ErrRequest, name)
	}
	require.False(t, f.Match(&Incident{}))
}
