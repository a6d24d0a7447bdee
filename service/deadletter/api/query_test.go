package api

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
)

// The server must parse a client's query into the filter that the client was given.
func TestFilterSurvivesURLQueryRoundTrip(t *testing.T) {
	topics := rapid.StringMatching(`[a-z][a-z.-]{0,9}-dlq`)
	moments := rapid.Custom(func(t *rapid.T) time.Time {
		return time.Unix(rapid.Int64Range(0, 2e9).Draw(t, "second"), rapid.Int64Range(0, 999_999_999).Draw(t, "nanosecond"))
	})
	rapid.Check(t, func(t *rapid.T) {
		f := deadletter.Filter{
			Topics: rapid.SliceOf(topics).Draw(t, "topics"), Classes: rapid.SliceOf(rapid.StringN(1, 9, -1)).Draw(t, "classes"),
			Groups: rapid.SliceOf(rapid.Map(rapid.StringMatching(`[0-9a-f]{4,16}`), func(s string) deadletter.GroupID { return deadletter.GroupID(s) })).Draw(t, "groups"),
			Key:    rapid.Ptr(rapid.Map(rapid.SliceOf(rapid.Byte()), func(b []byte) string { return string(b) }), true).Draw(t, "key"),
			Text:   rapid.String().Draw(t, "text"), TargetGroup: rapid.String().Draw(t, "target group"),
			States: rapid.SliceOf(rapid.SampledFrom([]deadletter.State{deadletter.Open, deadletter.Replayed})).Draw(t, "states"),
			Positions: rapid.SliceOf(rapid.Custom(func(t *rapid.T) delay.Position {
				return delay.Position{Topic: topics.Draw(t, "topic"), Partition: rapid.Int32Min(0).Draw(t, "partition"), Offset: rapid.Int64Min(0).Draw(t, "offset")}
			})).Draw(t, "positions"),
		}
		if rapid.Bool().Draw(t, "in time") {
			f.Since = moments.Draw(t, "since")
			f.Until = f.Since.Add(time.Nanosecond)
		}
		if dlqops.CheckFilter(&f) != nil {
			return // skip invalid filters, such as a text with a NUL character
		}
		q := httpapi.ParseQuery(queryOf(&f).Encode())
		got := filterOf(q, noon)
		require.NoError(t, q.End())
		require.Equal(t, f.Key, got.Key)
		require.True(t, f.Since.Equal(got.Since) && f.Until.Equal(got.Until))
		f.Since, f.Until, got.Since, got.Until = time.Time{}, time.Time{}, time.Time{}, time.Time{}
		require.JSONEq(t, string(must(json.Marshal(f))), string(must(json.Marshal(got))))
	})
}
