package spec

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestFileMarkOutlastsRepairsAndNoProducersRecord(t *testing.T) {
	file := File{"jobs.yaml", 7}
	d := Definition{Name: "a", Target: "orders", Every: time.Hour}
	record := func(out delay.Outgoing) *delay.Record {
		return &delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers}
	}
	ledger := NewLedger("id", NewQuota(10, 1000, Refusals{}))
	marked := record(KeepProducersPause(WithFile(d.Record(""), file)))
	o := ledger.Apply(marked, InForce{}, 0)
	require.Empty(t, o.Definition.Headers)
	old := InForce{Timing: o.Timing}

	require.True(t, ledger.Apply(&delay.Record{Key: marked.Key, Value: []byte{}, Offset: 1}, old, 0).Ignored)
	require.Equal(t, file, FileOf(record(ledger.Repair("a", &d))))

	ledger.Apply(&delay.Record{Key: marked.Key, Value: []byte("other"), Headers: marked.Headers, Offset: 2}, old, 0)
	require.Zero(t, ledger.File("a"))
}
