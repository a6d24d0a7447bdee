package kafka

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestDelayRecordsShareNoMemoryWithTheirInput(t *testing.T) {
	build := func(b []byte) (all []delay.Outgoing) {
		add := func(rec delay.Outgoing, err error) {
			require.NoError(t, err)
			all = append(all, rec)
		}
		own := []delay.Header{{Key: b, Value: b}}
		cause := &delay.Record{Headers: []delay.Header{{Key: []byte("traceparent"), Value: b}}}
		d := Delayed{Key: b, Value: b, Name: "close", Headers: own, Cause: cause}
		add(d.RecordAfter("orders", time.Hour))
		add(d.CancelRecord("orders"))
		add(Schedule{Name: "daily", Value: b, Cron: "@daily", Headers: own}.Record("reports"))
		return all
	}
	reused := []byte("text")
	got := build(reused)
	clear(reused)
	require.Equal(t, build([]byte("text")), got)
}

func TestDelayRecordsRefuseBadInput(t *testing.T) {
	errorOf := func(_ delay.Outgoing, err error) error { return err }
	for want, err := range map[string]error{
		"check that it is set": errorOf(Delayed{}.RecordAt("orders", time.Time{})),
		"the year 9999":        errorOf(Delayed{}.RecordAt("orders", time.Unix(1790000000000, 0))),
		"-1ns":                 errorOf(Delayed{}.RecordAfter("orders", -1)),
		"needs a key":          errorOf(Delayed{Name: "close"}.RecordAfter("orders", 0)),
		"a header has no name": errorOf(Delayed{Headers: make([]delay.Header, 1)}.RecordAfter("orders", 0)),
		`"a b" is not valid`:   errorOf(Delayed{Source: "a b"}.RecordAfter("orders", 0)),
		"Europe/Nowhere":       errorOf(Schedule{Name: "daily", Cron: "@daily", Zone: "Europe/Nowhere"}.Record("reports")),
		"the name is empty":    errorOf(Schedule{}.DeleteRecord("reports")),
		"has 0 bytes":          new(DelayProducer).ReplaceAt(t.Context(), "orders", time.Now(), Delayed{Key: []byte("k")}),
	} {
		require.ErrorContains(t, err, want)
	}
}

func TestDelayRecordRoundsTheLongestDelayUpAndAnExpiryDown(t *testing.T) {
	rec, err := Delayed{ExpiresAt: time.UnixMicro(1790000000000999)}.RecordAfter("orders", math.MaxInt64)
	require.NoError(t, err)
	require.Equal(t, "9223372036855", string(delay.Find(rec.Headers, delay.HeaderDelayMS)))
	require.Equal(t, "1790000000000", string(delay.Find(rec.Headers, delay.HeaderDelayExpiresAt)))
}
