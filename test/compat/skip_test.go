//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testkafka"
	"delay-scheduler/offset"
)

// After a restart that skipped the history, the skip ranges alone say that it was delivered.
func TestReleaseResendsNothingOfSkipRanges(t *testing.T) {
	t.Parallel()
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
	for i, v := range []version{current, current, release, current, current} {
		s := d.start(v, "run")
		if i != 1 { // This one completes nothing, so it has no horizon.
			want = append(want, d.wave(fmt.Sprint("wave-", i), 1)...)
		}
		await(t, "pending records", 2, s.pending)
		d.requireDelivered(d.name, want)
		s.requireMetadataAccepted()
		s.stop()

		require.Equal(t, map[string]int{"ds1": 1}, d.formats())
		info, err := offset.Inspect(testkafka.Committed(t, d.broker, d.name, d.name+"-delay")[0].Metadata)
		require.NoError(t, err)
		require.Equal(t, v == current, info.Skippable >= 2*history, "start %d: %+v", i, info)
	}
	d.requireDelivered(d.name, want)
}
