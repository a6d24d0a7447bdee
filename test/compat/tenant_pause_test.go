//go:build compat

package compat

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Release 1.1.0 has no tenants. After the rollback, the last checkpoint is one of its own.
func TestTenantPauseIsIgnoredAfterRollbackAndReturnsWithUpgrade(t *testing.T) {
	withoutTenants := func(v version) bool { return lastRelease(v) && only("1.1.0")(v) }
	eachRelease(t, withoutTenants, func(t *testing.T, old version) {
		plain := deploy(t, 1, "")
		d := plain.with("\nsources:", "\ntargets: {tenant_header: tenant}\nsources:")
		stateTopic := d.createStateTopic()
		paused := d.name + "-paused"
		d.broker.CreateTopic(paused, 1, nil)
		of := func(tenant, value string) *kgo.Record {
			return d.record("-delay", 0, value, "target-topic", d.name, "delay-ms", "0", "tenant", tenant)
		}
		writeOldReports := func() {
			var reports []*kgo.Record
			for range 600 {
				reports = append(reports, &kgo.Record{
					Topic: stateTopic, Key: []byte("report"), Value: []byte(`{"v":1,"member":"gone"}`), Timestamp: time.Now().Add(-5 * time.Minute),
				})
			}
			d.produce(reports...)
		}
		s := d.start(current, "run")
		d.changeTarget(current, 1, "pause", paused)
		d.changeTarget(current, 1, "pause", d.name+"/acme")
		d.changeTarget(current, 1, "pause", d.name+"/ended")
		writeOldReports()
		d.awaitStored("targets", `"checkpoint":.*"tenant_ranges":\[\[`)
		d.produce(d.waiting(0, "waiting", paused))
		want := d.produce(of("acme", "sent by the rollback"))
		s.stop()

		s = plain.start(old, "run")
		d.requireDelivered(d.name, want)
		require.Empty(t, s.degraded())
		_, err := d.try(current, "targets", "pause", d.name+"/other")
		require.ErrorContains(t, err, "members before release 1.2.0")
		d.changeTarget(current, 1, "resume", d.name+"/ended")
		writeOldReports()
		d.awaitStored("targets", `"checkpoint":.*\}\]\}\}$`)
		s.stop()

		s = d.start(current, "run")
		waiting := d.produce(of("acme", "waits again"))
		want = append(want, d.produce(of("ended", "resumed meanwhile"))...)
		d.requireDelivered(d.name, want)
		d.changeTarget(current, 1, "resume", d.name+"/acme")
		d.requireDelivered(d.name, append(want, waiting...))
		d.requireDelivered(paused, nil)
		s.stop()
	})
}
