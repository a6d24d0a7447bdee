package dlqfilter

import (
	"math"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func TestMissOfJSONKeySaysThatDecodingNeedsScan(t *testing.T) {
	require.Contains(t, ExplainMiss(t.Context(), nil, &deadletter.Filter{Key: new(`{"customer":7}`)}), "--scan")
	require.NotContains(t, ExplainMiss(t.Context(), byKey{}, &deadletter.Filter{Key: new("7")}), "--scan")
}

// FuzzForm checks that no value is ignored, and that a value which is valid in a deadletter.Filter
// keeps its meaning.
func FuzzForm(f *testing.F) {
	for _, text := range []string{"", ",", " ", "a-dlq", "a,b*", "3f2a", "3F2A,9b1c", "open", "OPEN resolved", "a/0/1,a/0/2", "0xff", "7d", "1w", "2026-01-02T03:04:05Z"} {
		f.Add(text)
	}
	now := time.Date(2026, 3, 8, 13, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		one := []string{text}
		position, _ := delay.ParsePosition(text) // Validate refuses the zero position.
		for _, c := range []struct {
			form    Form
			literal deadletter.Filter
		}{
			{Form{Topics: one}, deadletter.Filter{Topics: one}},
			{Form{Classes: one}, deadletter.Filter{Classes: one}},
			{Form{Reasons: one}, deadletter.Filter{Reasons: one}},
			{Form{Groups: one}, deadletter.Filter{Groups: []deadletter.GroupID{deadletter.GroupID(text)}}},
			{Form{States: one}, deadletter.Filter{States: []deadletter.State{deadletter.State(text)}}},
			{Form{Positions: one}, deadletter.Filter{Positions: []delay.Position{position}}},
			{Form{Key: &text}, deadletter.Filter{Key: &text}},
		} {
			got, errs := c.form.Parse(now)
			require.True(t, len(errs) > 0 || !reflect.ValueOf(got).IsZero(), "%+v selects everything", c.form)
			if c.literal.Validate() == nil {
				require.Empty(t, errs)
				require.Equal(t, c.literal, got)
			}
		}
		if want, ok := plainTime(text, now); ok {
			got, errs := (&Form{Until: &text}).Parse(now)
			require.Empty(t, errs)
			require.True(t, want.Equal(got.Until))
		}
	})
}

// plainTime parses the forms that a time filter must always accept: an RFC 3339 time, or an age such as 30m or 7d.
func plainTime(s string, now time.Time) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return t, true
	}
	if days, ok := strings.CutSuffix(s, "d"); ok {
		const day = 24 * time.Hour
		n, err := strconv.ParseUint(days, 10, 63)
		return now.Add(-time.Duration(n) * day), err == nil && n <= math.MaxInt64/uint64(day)
	}
	ago, err := time.ParseDuration(s)
	return now.Add(-ago), err == nil && ago >= 0
}
