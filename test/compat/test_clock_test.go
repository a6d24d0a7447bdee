//go:build compat

package compat

import (
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A release does not know the file test-clock, so it goes by the machine's clock: records are late, and none is early or lost.
func TestTestClockOpensOldDevDataAndSurvivesRollback(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		data, broker, addr := t.TempDir(), freeAddr(t), freeAddr(t)
		args := []string{"dev", "--data", data, "--listen", broker, "--http", addr, "--set", "http.token=" + token}
		withClock := append([]string{"dev", "--test-clock"}, args[1:]...)
		d := &deployment{t: t, broker: devBroker{addr: broker}, name: "orders", config: filepath.Join(data, "dev-config.yaml")}

		s := serve(t, release, addr, args...)
		d.produce(d.delayed(0, "first", time.Hour), d.delayed(0, "second", 3*time.Hour))
		await(t, "pending records", 2, s.pending)
		s.stop()

		s = serve(t, current, addr, withClock...)
		var answer string
		await(t, "the step", http.StatusOK, func() (status int) {
			status, answer = s.request(http.MethodPost, "/v1/dev/advance", `{"by":"2h"}`)
			return status
		})
		requireKept(t, []string{".offset_ms = 7.2e+06", `.sent[0].topic = "orders"`, ".sent[0].count = 1"}, contents("", decode[any](t, answer)))
		s.stop()

		s = serve(t, release, addr, args...)
		await(t, "pending records after a rollback", 1, s.pending)
		s.stop()

		s = serve(t, current, addr, withClock...)
		await(t, "pending records", 1, s.pending)
		require.Contains(t, current.run(t, "dev", "advance", "1h", "-c", d.config, "--set", "http.token="+token), "orders")
		d.requireDelivered(d.name, []string{"first", "second"})
		s.stop()
	})
}
