package fetch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func startFetcher(t testing.TB, b testkafka.Endpoint, change ...func(*Options)) *Fetcher {
	t.Helper()
	o := Options{Options: connection.Options{Brokers: b.Addrs(), MetadataRefresh: time.Second}}
	for _, c := range change {
		c(&o)
	}
	f, err := New(o, zaptest.NewLogger(t), nil)
	require.NoError(t, err)
	t.Cleanup(f.Close)
	return f
}

// batchUntil reads batches until one satisfies ok, and returns that batch. It appends all records that it
// reads to got, unless that is nil.
func batchUntil(t testing.TB, s kafkaio.Stream, got *[]delay.Record, ok func(kafkaio.Batch) bool) kafkaio.Batch {
	t.Helper()
	deadline := time.NewTimer(testkafka.Timeout)
	defer deadline.Stop()
	for {
		select {
		case b := <-s.Batches():
			if got != nil {
				*got = append(*got, b.Records...)
			}
			if ok(b) {
				return b
			}
		case <-deadline.C:
			require.FailNow(t, "the expected batch did not come")
		}
	}
}

// readN reads until n records have come.
func readN(t testing.TB, s kafkaio.Stream, n int) []delay.Record {
	t.Helper()
	var got []delay.Record
	if n > 0 {
		batchUntil(t, s, &got, func(b kafkaio.Batch) bool {
			require.NoError(t, b.Err)
			return len(got) >= n
		})
	}
	require.Len(t, got, n)
	return got
}

// offsetsOf gives the records' offsets.
func offsetsOf(records []delay.Record) []int64 {
	offsets := make([]int64, len(records))
	for i, r := range records {
		offsets[i] = r.Offset
	}
	return offsets
}

func valuesOf(records []delay.Record) []string {
	values := make([]string, len(records))
	for i, r := range records {
		values[i] = string(r.Value)
	}
	return values
}
