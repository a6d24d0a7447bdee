package kafka

import (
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

// A null key has no fixed partition and a null value is a tombstone, so neither may be confused with an empty one.
func TestDelayRecordsKeepNullAndEmptyApart(t *testing.T) {
	must := func(rec delay.Outgoing, err error) delay.Outgoing {
		require.NoError(t, err)
		return rec
	}
	for _, b := range [][]byte{nil, {}} {
		own := delay.Header{Key: []byte("own"), Value: b}
		d := Delayed{Key: b, Value: b, Headers: []delay.Header{own}}
		for _, rec := range []delay.Outgoing{must(d.RecordAfter("orders", 0)), must(d.RecordAt("orders", time.Now()))} {
			require.Equal(t, b, rec.Key)
			require.Equal(t, b, rec.Value)
			require.Equal(t, own, rec.Headers[0])
		}
		schedule := Schedule{Name: "daily", Cron: "@daily", Value: b, Headers: d.Headers}
		put := must(schedule.Record("reports"))
		require.Equal(t, []byte{}, put.Value)
		require.Equal(t, own, put.Headers[0])
		require.Nil(t, must(schedule.DeleteRecord("reports")).Value)
	}
	named := Delayed{Key: []byte{}, Name: "close"}
	require.Equal(t, []byte{}, must(named.RecordAfter("orders", 0)).Key)
	require.Equal(t, []byte{}, must(named.CancelRecord("orders")).Key)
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
