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
		moveSkipRanges(t, from, to)
	})
}

func TestSkipRangesWithoutProgressTopicSurviveUpgrade(t *testing.T) {
	eachRelease(t, only("1.1.0"), func(t *testing.T, release version) { moveSkipRanges(t, release.predicting(), current) })
}

func moveSkipRanges(t *testing.T, from, to version) {
	const history = 5000
	d := from.deploy(t, 1, "")
	var want []string
	run := func(v version, wave string) {
		s := d.start(v, "run")
		if wave != "" {
			want = append(want, d.wave(wave, 1)...)
		}
		await(t, "pending records", 2, s.pending)
		d.requireDelivered(d.name, want)
		s.requireMetadataAccepted()
		s.stop()

		require.Equal(t, map[string]int{"ds1": 1}, d.formats())
		info, err := offset.Inspect(testkafka.Committed(t, d.broker, d.name, d.name+"-delay")[0].Metadata)
		require.NoError(t, err)
		if !v.keepsExactProgress() {
			require.True(t, info.Skippable >= 2*history, "wave %q: %+v", wave, info)
		}
	}
	d.stored(from, func() {
		for part := range 2 {
			d.produce(d.delayed(0, "pending", time.Hour))
			var records []*kgo.Record
			for range history {
				records = append(records, d.delayed(0, fmt.Sprint("history-", part), 0))
			}
			want = append(want, d.produce(records...)...)
		}
		run(from, "first")
		run(from, "") // It completes no record, so its commit has no horizon.
		d.emptyTarget()
	})
	want = nil
	d.requireSameCommit(older(from, to))

	run(to, "moved")
	back := from.orCurrent()
	back.predicts = false
	run(back, "back")
	run(back, "restarted")
}
