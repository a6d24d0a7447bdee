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

func TestErrorGroupsCannotBeSelectedByContent(t *testing.T) {
	d := &storeOperations{} // without a store, which must not be asked
	f := Filter{Fields: []string{"channel=sms"}}
	for name, call := range map[string]func(context.Context) (any, error){
		"groups": func(ctx context.Context) (any, error) { return d.Groups(ctx, f, nil) },
		"page":   func(ctx context.Context) (any, error) { return d.GroupPage(ctx, GroupQuery{Filter: f}) },
	} {
		_, err := call(t.Context())
		require.ErrorIs(t, err, ErrRequest, name)
	}
	require.False(t, f.Match(&Incident{}))
}
