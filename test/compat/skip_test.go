//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// A restart does not read the skip ranges, so afterwards only those ranges record that their offsets were delivered.
func TestSkipRangesSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.2.0"), func(t *testing.T, from, to version) {
		t.Run("exact", func(t *testing.T) { t.Parallel(); moveSkipRanges(t, from, to) })
		t.Run("predicted", func(t *testing.T) {
			t.Parallel()
			if from == current {
				moveSkipRanges(t, predicting, to)
			} else {
				moveSkipRanges(t, from, predicting)
			}
		})
	})
}

func moveSkipRanges(t *testing.T, from, to version) {
	const history = 5000
	d := deploy(t, 1, "")
	var want []string
	for part := range 2 {
		d.produce(d.delayed(0, "pending", time.Hour))
		var records []*kgo.Record
		for i := range history {
			records = append(records, d.delayed(0, fmt.Sprint(part, "-", i), 0))
		}
		want = append(want, d.produce(records...)...)
	}
	starts := []version{from, from, to, to}
	if from.readsCurrent() {
		starts = []version{from, from, to, from, from}
	}
	for i, v := range starts {
		s := d.start(v, "run")
		if i != 1 { // Start 1 completes no record, so its commit has no horizon.
			want = append(want, d.wave(fmt.Sprint("wave-", i), 1)...)
		}
		await(t, "pending records", 2, s.pending)
		d.requireDelivered(d.name, want)
		s.requireMetadataAccepted()
		s.stop()

		require.Equal(t, map[string]int{"ds1": 1}, d.formats())
		info, err := offset.Inspect(testkafka.Committed(t, d.broker, d.name, d.name+"-delay")[0].Metadata)
		require.NoError(t, err)
		// Only predicted progress has skip ranges.
		if info.Progress == nil {
			require.True(t, info.Skippable >= 2*history, "start %d: %+v", i, info)
		}
		if i == 1 {
			d.requireSameCommit(older(from, to))
		}
	}
	d.requireDelivered(d.name, want)
}
