//go:build compat

package compat

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTenantPauseSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("1.2.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "").with("\nsources:", "\ntargets: {tenant_header: tenant}\nsources:")
		stateTopic := d.createStateTopic()
		of := func(tenant string) *kgo.Record {
			return d.record("-delay", 0, tenant, "target-topic", d.name, "delay-ms", "0", "tenant", tenant)
		}
		var waiting []string
		d.stored(from, func() {
			s := d.start(from, "run")
			d.changeTarget(from, 1, "pause", d.name+"/acme")
			d.changeTarget(from, 1, "pause", d.name+"/ended")
			d.changeTarget(from, 1, "resume", d.name+"/ended")
			var reports []*kgo.Record // so many that a checkpoint replaces them
			for range 600 {
				reports = append(reports, &kgo.Record{
					Topic: stateTopic, Key: []byte("report"), Value: []byte(`{"v":1,"member":"gone"}`), Timestamp: time.Now().Add(-5 * time.Minute),
				})
			}
			d.produce(reports...)
			d.awaitStored("targets", `"checkpoint":.*"tenant_ranges":\[\[`)
			waiting = d.produce(of("acme"))
			await(t, "pending records", 1, s.pending)
			s.stop()
		}, &waiting)

		s := d.start(to, "run")
		want := d.produce(of("ended"))
		d.requireDelivered(d.name, want)
		require.Empty(t, s.degraded())
		d.changeTarget(from.orCurrent(), 1, "resume", d.name+"/acme")
		d.requireDelivered(d.name, append(want, waiting...))
		s.stop()
	})
}
