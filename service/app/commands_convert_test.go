package app

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/admin"
)

// fill gives every exported field under v a value. Numbers and strings all differ.
func fill(v reflect.Value, n *int64) {
	*n++
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(*n, 0)))
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, n)
		}
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), n)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), n)
	case v.Kind() == reflect.String:
		v.SetString(time.Duration(*n).String())
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(*n)
	}
}

// requireLossless converts a value whose fields are all set, and requires the input and the result to have the same JSON.
func requireLossless[From, To any](t *testing.T, convert func(From) To) {
	t.Helper()
	var from From
	fill(reflect.ValueOf(&from).Elem(), new(int64))
	to := convert(from)
	want, err := json.Marshal(from)
	require.NoError(t, err)
	got, err := json.Marshal(to)
	require.NoError(t, err)
	require.JSONEq(t, string(want), string(got))
}

func TestConversionBetweenPublicAndAdminTypesKeepsEveryField(t *testing.T) {
	requireLossless(t, AccessOptions.toAdmin)
	requireLossless(t, TopicsOptions.toAdmin)
	requireLossless(t, toSendResult)
	requireLossless(t, toExplanation)
	requireLossless(t, toPartitionOffsets)
	requireLossless(t, toStage)
	requireLossless(t, toHealth)
}

func TestPublicAndAdminTypesEstimateSamePendingRecordCount(t *testing.T) {
	for _, p := range []admin.PartitionOffsets{
		{Lag: 1001, Counted: &admin.Counted{Read: 101, Pending: 51}},
		{Lag: 10, Progress: "exact", Skippable: 4, Known: 20, LogEnd: 20},
	} {
		released := toPartitionOffsets(p)
		wantN, wantExact, _ := p.Estimate()
		n, exact, known := released.Estimate()
		require.Equal(t, []any{wantN, wantExact, true}, []any{n, exact, known})
	}
	require.True(t, SendResult{Arrived: 1}.Done())
	for _, r := range []SendResult{{Failed: 1}, {Missing: 1}, {DeadLettered: 1}, {Cancelled: 1}} {
		require.False(t, r.Done(), "%+v", r)
	}
}
