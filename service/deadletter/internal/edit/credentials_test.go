package edit

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestEditWithoutMaskHidesAndKeepsCredentials(t *testing.T) {
	headers := []delay.Header{
		{Key: []byte("Authorization"), Value: []byte("Bearer SECRET")},
		{Key: []byte("callback"), Value: []byte("https://app:SECRET@example.com")},
		{Key: []byte("type"), Value: []byte("order")},
	}
	value := []byte(`{"password":"shown"}`)
	draft := Editor{}.Draft(t.Context(), value, headers)
	require.NotContains(t, fmt.Sprint(draft), "SECRET")
	require.Contains(t, draft.Text, "shown")

	form := Change{Set: map[string]string{}}
	for _, h := range draft.Headers {
		form.Set[h.Name] = h.Text
	}
	form.Set["type"] = "refund"
	patch, _, err := Editor{}.Prepare(t.Context(), value, headers, &form)
	require.NoError(t, err)
	require.Equal(t, []delay.Header{{Key: []byte("type"), Value: []byte("refund")}}, patch.Set)

	_, _, err = Editor{}.Prepare(t.Context(), value, headers, &Change{Set: map[string]string{"callback": "https://app:***hidden***@example.org"}})
	require.ErrorContains(t, err, "stands for masked content", "what dlq show prints must not be sent")

	_, found, err := Editor{}.Prepare(t.Context(), value, headers, &Change{Set: map[string]string{"Authorization": "Bearer SECRET2"}})
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.NotContains(t, fmt.Sprint(found), "SECRET")

	stored := Difference{Field: "header Authorization", Change: Changed, Before: "SECRET", After: "SECRET2"}
	require.NotContains(t, fmt.Sprint(stored.Masked(nil)), "SECRET")
}
