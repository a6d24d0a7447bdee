package delay_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// control is a control record at offset 17 of a-delay/3.
func control(operation, value string) *delay.Record {
	rec := record("a-delay", headers("delay-control", operation))
	rec.Value = []byte(value)
	return rec
}

func TestLargestControlRecordRoundTrips(t *testing.T) {
	c := &delay.Control{Topic: strings.Repeat("t", 249), TopicID: "q1Sh-9_ISia_zwGINzRvyQ", Partition: 1<<31 - 1}
	for i := range int64(delay.MaxControlOffsets) {
		c.Offsets = append(c.Offsets, 1<<62+i)
	}
	out := c.Record()
	rec := &delay.Record{Topic: out.Topic, Partition: c.Partition, Offset: 1<<63 - 1, Key: out.Key, Value: out.Value, Headers: out.Headers}

	require.Equal(t, delay.Controls, delay.EffectOf(rec).Kind)
	got, err := delay.ReadControl(rec)
	require.NoError(t, err)
	require.Equal(t, c, got)
}

func TestMalformedOrMisplacedControlRecordIsRefused(t *testing.T) {
	const here = `{"topic":"a-delay","partition":3,"offsets":`
	for _, c := range []struct{ operation, value, want string }{
		{"cancel2", here + `[1]}`, `the operation "cancel2" is unknown`},
		{"", here + `[1]}`, "is unknown"},
		{"cancel1", "", "not a list of positions"},
		{"cancel1", here + `[1.5]}`, "not a list of positions"},
		{"cancel1", here + `[1]}` + strings.Repeat(" ", 32<<10), "not a list of positions"},
		{"cancel1", "null", "written for partition -1"},
		{"cancel1", `{"topic":"a-delay","partition":2,"offsets":[1]}`, "written for partition 2"},
		{"cancel1", `{"topic":"b\n\u001b","partition":3,"offsets":[1]}`, "written for partition 3"},
		{"cancel1", here + `[]}`, "0 offsets"},
		{"cancel1", here + `[` + strings.Repeat("1,", delay.MaxControlOffsets) + `1]}`, "1025 offsets"},
		{"cancel1", here + `[-1]}`, "offset -1 is out of order"},
		{"cancel1", here + `[2,2]}`, "offset 2 is out of order"},
		{"cancel1", here + `[1,17]}`, "offset 17 is out of order or not below"},
	} {
		rec := control(c.operation, c.value)
		_, err := delay.ReadControl(rec)
		require.ErrorContains(t, err, c.want)
		ref := refuse(t, retryRules(), rec)
		require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
		require.Contains(t, ref.Detail, c.want)
	}
}

func TestControlRecordAppliesOnlyToItsTopicID(t *testing.T) {
	const one, other, none = "q1Sh-9_ISia_zwGINzRvyQ", "b1Sh-9_ISia_zwGINzRvyQ", "AAAAAAAAAAAAAAAAAAAAAA"
	for ids, want := range map[[2]string]bool{{one, one}: true, {one, other}: false, {"", one}: false, {none, one}: true, {one, none}: true} {
		require.Equal(t, want, (&delay.Control{TopicID: ids[0]}).For(ids[1]), ids)
	}
}

// FuzzReadControl checks that a valid control record lists only earlier offsets of its own partition,
// without duplicates. It also checks that no control record is ever forwarded.
func FuzzReadControl(f *testing.F) {
	for _, offsets := range []string{"[0,16]", "[16,0]", "[17]", "[]", "null", "[null]", "[1e1]", `["1"]`} {
		f.Add("cancel1", `{"topic":"a-delay","topic_id":"x","partition":3,"offsets":`+offsets+`}`)
	}
	f.Add("\x1b", "\xff")
	f.Fuzz(func(t *testing.T, operation, value string) {
		rec := control(operation, value)
		require.Equal(t, delay.ReasonMalformedHeader, refuse(t, retryRules(), rec).Reason)
		c, err := delay.ReadControl(rec)
		if err != nil {
			require.Nil(t, c)
			return
		}
		require.Equal(t, "cancel1", operation)
		require.Equal(t, rec.Topic, c.Topic)
		require.Equal(t, rec.Partition, c.Partition)
		require.NotEmpty(t, c.Offsets)
		require.Equal(t, slices.Compact(slices.Sorted(slices.Values(c.Offsets))), c.Offsets)
		require.GreaterOrEqual(t, c.Offsets[0], int64(0))
		require.Less(t, slices.Max(c.Offsets), rec.Offset)
	})
}

func TestConfirmationIsOnlyAVerdictRequestToAScheduler(t *testing.T) {
	const id = "q1Sh-9_ISia_zwGINzRvyQ"
	out := (&delay.Control{Topic: "a-delay", TopicID: id, Partition: 3, Offsets: []int64{4, 9}}).Confirmation()
	rec := record("a-delay", out.Headers)
	rec.Key, rec.Value = out.Key, out.Value

	require.True(t, delay.IsVerdictRequest(rec))
	require.Equal(t, delay.Cancels, delay.EffectOf(rec).Kind)
	require.Equal(t, []int64{4, 9}, delay.Confirmed(rec, id))
	require.Nil(t, delay.Confirmed(rec, "b1Sh-9_ISia_zwGINzRvyQ"), "a mirror has other offsets")
	require.Nil(t, delay.Confirmed(control("cancel1", string(out.Value)), id))
}
