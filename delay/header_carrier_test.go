package delay_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestHeaderCarrierReplacesHeaderWithoutChangingSharedSlice(t *testing.T) {
	shared := []delay.Header{
		{Key: []byte("traceparent"), Value: []byte("old")},
		{Key: []byte("tenant"), Value: []byte("7")},
		{Key: []byte("traceparent"), Value: []byte("newer")},
		{Key: []byte("null")},
	}
	before := fmt.Sprintf("%s", shared)
	headers := shared
	c := delay.HeaderCarrier{Headers: &headers}
	require.Equal(t, "newer", c.Get("traceparent"))
	require.Empty(t, c.Get("tracestate"))
	require.Equal(t, []string{"tenant", "traceparent"}, c.Keys())

	c.Set("traceparent", "newest")
	require.Equal(t, "[{tenant 7} {null } {traceparent newest}]", fmt.Sprintf("%s", headers))
	require.Equal(t, before, fmt.Sprintf("%s", shared))
}

func TestHeaderCarrierSetsFirstHeader(t *testing.T) {
	var rec delay.Record
	c := delay.HeaderCarrier{Headers: &rec.Headers}
	require.Empty(t, c.Keys())
	c.Set("traceparent", "first")
	require.Equal(t, []byte("first"), delay.Find(rec.Headers, "traceparent"))
}
