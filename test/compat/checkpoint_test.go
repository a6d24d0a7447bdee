//go:build compat

package compat

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

// The release runs beside the checkpoints in its progress topic, and they are still found afterwards.
func TestCheckpointSurvivesRollback(t *testing.T) {
	eachDelivery(t, since("0.3.0"), 1, func(t *testing.T, d *deployment, release version) {
		d.produce(d.delayed(0, "pending", time.Hour))
		var want []string
		for _, v := range []version{current, release} {
			s := d.start(v, "run")
			want = d.deliver(want, v.name, 1)
			s.requireMetadataAccepted()
			s.stop()
		}
		deleted, err := testkafka.Admin(t, d.broker).DeleteGroup(t.Context(), d.name)
		require.NoError(t, err)
		require.NoError(t, deleted.Err)

		s := d.start(current, "run")
		await(t, "the delivered records are held", true, func() bool { return slices.Contains(s.degraded(), "held") })
		d.deliver(want, "after", 1)
		s.stop()
	})
}
