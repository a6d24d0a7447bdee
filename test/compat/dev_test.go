//go:build compat

package compat

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// devBroker is the embedded broker of `scheduler dev`, which creates topics on first use.
type devBroker struct {
	testkafka.Broker
	addr string
}

func (b devBroker) Addrs() []string { return []string{b.addr} }

// dev is "scheduler dev" on a data directory, for either version to run on.
type dev struct {
	*deployment
	addr string // of the HTTP server
}

func (v version) deployDev(t *testing.T) dev {
	t.Helper()
	d := &deployment{t: t, broker: devBroker{addr: freeAddr(t)}, name: "orders", data: t.TempDir()}
	if v.recorded {
		d.recording = v.newRecording(t)
		d.data = filepath.Join(d.recording.dir, "data")
	}
	d.config = filepath.Join(d.data, "dev-config.yaml")
	return dev{deployment: d, addr: freeAddr(t)}
}

func (d dev) start(v version, flags ...string) *server {
	d.t.Helper()
	args := []string{"dev", "--data", d.data, "--listen", d.broker.Addrs()[0], "--http", d.addr}
	return d.serve(v, d.addr, append(args, flags...)...)
}

func TestDevModeDataSurvivesUpgrade(t *testing.T) {
	eachRelease(t, since("0.1.0"), func(t *testing.T, release version) {
		for name, end := range map[string]func(*server){"stopped": (*server).stop, "killed": (*server).Kill} {
			t.Run(name, func(t *testing.T) { t.Parallel(); upgradeDev(t, release, end) })
		}
	})
}

func upgradeDev(t *testing.T, release version, end func(*server)) {
	d := release.deployDev(t)
	commit := func(v version) []string {
		return contents("", decode[any](t, v.run(t, "offsets", "show", "--brokers", d.broker.Addrs()[0], "--topic", "orders-delay", "-o", "json")))
	}

	var want, incidents, schedule []string
	var login string
	d.stored(release, func() {
		s := d.start(release)
		d.produce(d.delayed(0, "pending", time.Hour), d.record("-delay", 0, "malformed", "target-topic", d.name, "delay-ms", "soon"))
		want = d.wave("before", 1)
		await(t, "the commit", "", func() string {
			return missing([]string{"[0].counted.pending = 1", "[0].counted.done = 101"}, commit(release))
		})
		if release.since("0.2.0") { // 0.1.0 had neither a store nor a console.
			s.awaitIncidents(1)
			d.cli(release, "dlq", "resolve", "orders-dlq/0/0", "--yes", "--note", "paid by invoice")
			incidents = d.requireSameAnswer(release, "dlq", "list")
			require.Subset(t, incidents, []string{`.incidents[0].state = "resolved"`, `.incidents[0].note = "paid by invoice"`})
			login = s.printedToken()
		}
		if release.since("0.3.0") {
			d.setReport(release)
			schedule = d.requireSameReport(release)
		}
		end(s)
	}, &want, &incidents, &schedule, &login)

	s := d.start(current)
	d.requireDelivered(d.name, append(want, d.wave("after", 1)...))
	d.requireDelivered("orders-dlq", []string{"malformed"})
	await(t, "pending records", 1, s.pending)
	s.awaitIncidents(1)
	require.Contains(t, d.cli(current, "dlq", "list"), "orders-dlq/0/0")
	if release.since("0.2.0") {
		requireKept(t, incidents, contents("", decode[any](t, d.cli(current, "dlq", "list", "-o", "json"))))
		require.Equal(t, login, s.printedToken())
		s.logIn(login)
	}
	if release.since("0.3.0") {
		requireKept(t, schedule, d.answer(current, "schedules", "show", "report"))
		await(t, "the scheduler runs the schedule", true, func() bool {
			return strings.Contains(s.get("/metrics"), `delay_scheduler_schedules{state="valid"} 1`)
		})
	}
	s.requireMetadataAccepted()
	s.stop()

	if lastRelease(release) { // The files that the current version added to the directory must not prevent a rollback.
		s = d.start(release)
		await(t, "pending records after a rollback", 1, s.pending)
		requireKept(t, schedule, d.answer(release, "schedules", "show", "report"))
		s.stop()
	}
}

func TestDevModeKeepsOrdinaryTopicWithScheduleSuffix(t *testing.T) {
	eachRelease(t, only("1.0.0"), func(t *testing.T, release version) {
		d := release.deployDev(t)
		var shifts []string
		d.stored(release, func() {
			s := d.start(release)
			shifts = d.produce(d.record("-shift-schedule", 0, "early"))
			s.stop()
		}, &shifts)

		s := d.start(current)
		d.cli(current, "schedules", "set", "tick", "--target", d.name, "--every", "1s", "--yes")
		d.awaitRecord(d.name, "a run", func(r *kgo.Record) bool { return string(r.Key) == "tick" })
		d.requireDelivered("orders-shift-schedule", shifts)
		require.NotContains(t, s.degraded(), "schedule_topic")
		s.awaitIncidents(0)
		s.stop()
	})
}

// printedToken returns the token in the login link that `scheduler dev` prints.
func (s *server) printedToken() string {
	s.t.Helper()
	var found []string
	await(s.t, "login links", 1, func() int {
		found = submatches(`login#token=(\S+)\n`, s.Output(), "")
		return len(found)
	})
	return found[0]
}
