package pendingfilter

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestFilterWithTooManyCommaSeparatedTargetsIsRejected(t *testing.T) {
	form := Form{Targets: []string{strings.Repeat("a,", ServerPatterns), "b"}}
	_, errs := form.Parse(noon, ServerPatterns)
	require.EqualError(t, errs.Join(nil), "targets: has 101 values, must have 1 to 100")
	_, errs = form.Parse(noon, 0)
	require.Empty(t, errs)
}

// FuzzForm checks that no value is ignored, and that a due time is never rounded down.
func FuzzForm(f *testing.F) {
	for _, text := range []string{"", ",", " ", "a,b*", "0x", "0xff", "a/0/1", "a/0/1/5", "-1w", "1ns", "in 2h", "10:00", "0001-01-01T00:00:00Z", "0000-12-31T23:59:59.9999Z"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		one := []string{text}
		for _, form := range []Form{{Sources: one}, {Targets: one}, {Key: &text}, {KeyHex: &text}, {Name: &text}, {DelayID: &text}, {DueFrom: &text}, {DueBefore: &text}} {
			got, errs := form.Parse(noon, ServerPatterns)
			require.Equal(t, form.DueFrom != nil && len(errs) == 0, !got.DueFrom.IsZero())
			require.Equal(t, form.DueBefore != nil && len(errs) == 0, !got.DueBefore.IsZero())
			require.True(t, len(errs) > 0 || !reflect.ValueOf(got).IsZero(), "%+v selects everything", form)
		}
		positions, err := Positions(one)
		require.True(t, err != nil || len(positions) > 0)
		if d, err := time.ParseDuration(text); err == nil && d >= 0 {
			due, err := Due(text, noon)
			require.NoError(t, err)
			require.False(t, time.UnixMilli(due.UnixMilli()).Before(noon.Add(d)))
		}
	})
}
