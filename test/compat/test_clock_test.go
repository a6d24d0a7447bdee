//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The data directory of release 0.3.0 lacks the file test-clock.
func TestTestClockOpensOldDevData(t *testing.T) {
	eachRelease(t, only("0.3.0"), func(t *testing.T, release version) {
		d := release.deployDev(t)
		d.stored(release, func() {
			s := d.start(release)
			d.produce(d.delayed(0, "first", time.Hour), d.delayed(0, "second", 3*time.Hour))
			await(t, "pending records", 2, s.pending)
			s.stop()
		})

		s := d.start(current, "--test-clock", "--set", "http.token="+token)
		var answer string
		await(t, "the step", http.StatusOK, func() (status int) {
			status, answer = s.request(http.MethodPost, "/v1/dev/advance", `{"by":"2h"}`)
			return status
		})
		requireKept(t, []string{".offset_ms = 7.2e+06", `.sent[0].topic = "orders"`, ".sent[0].count = 1"}, contents("", decode[any](t, answer)))
		s.stop()

		s = d.start(current, "--test-clock", "--set", "http.token="+token)
		await(t, "pending records", 1, s.pending)
		require.Contains(t, d.cli(current, "dev", "advance", "1h", "--set", "http.token="+token), "orders")
		d.requireDelivered(d.name, []string{"first", "second"})
		s.stop()
	})
}

func (d dev) startWithClock(v version, flags ...string) *server {
	d.t.Helper()
	s := d.start(v, append(flags, "--test-clock")...)
	// Steps are refused until the line is printed, which can be after the process is ready.
	await(d.t, "dev has printed its addresses", true, func() bool { return strings.Contains(s.Output(), d.config) })
	return s
}

// newSettings matches what a rollback removes from a file.
var newSettings = regexp.MustCompile(`(?m)^ +partitioner: auto\n`)

// shareFile makes the file that dev has written readable for a release's commands.
func (d dev) shareFile() {
	d.t.Helper()
	text, err := os.ReadFile(d.config)
	require.NoError(d.t, err)
	require.NoError(d.t, os.WriteFile(d.config, newSettings.ReplaceAll(text, nil), 0o600))
}

// The commands take the clock and the token from the data directory, so where possible each is of the version that is not running.
func TestTestClockSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		d := from.deployDev(t)
		d.stored(from, func() {
			s := d.startWithClock(from)
			d.shareFile()
			d.produce(d.delayed(0, "first", time.Hour), d.delayed(0, "second", 3*time.Hour))
			d.cli(to, "dev", "advance", "2h")
			d.cli(to, "send", "--topic", "orders-delay", "--target", d.name, "--delay", "2h", "third")
			d.requireDelivered(d.name, []string{"first"})
			s.stop()
		})

		s := d.startWithClock(to)
		d.shareFile()
		require.Subset(t, d.answer(from.orCurrent(), "dev", "advance", "1h"), []string{".offset_ms = 1.08e+07", ".sent[0].count = 1"})
		d.requireDelivered(d.name, []string{"first", "second"})
		d.cli(from.orCurrent(), "dev", "advance", "1h")
		d.requireDelivered(d.name, []string{"first", "second", "third"})
		s.stop()
	})
}

// The test kits of a release use these, and may run a later binary or image.
func TestAPIKeepsDevRoutesAndOutput(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		was := devInterface(t, release)
		require.Subset(t, was, []string{
			"dev .brokers string", "GET /v1/dev/clock 200 .offset_ms float64", "POST /v1/dev/advance 200 .sent[].count float64",
			`POST /v1/dev/advance 400 .code = "backwards"`, "PUT /v1/dev/advertise 204",
		})
		requireKept(t, was, devInterface(t, current))
	})
}

// devInterface lists the JSON fields that "scheduler dev" prints, and the statuses, fields and error codes of its routes.
func devInterface(t *testing.T, v version) []string {
	d := v.deployDev(t)
	s := d.startWithClock(v, "-o", "json", "--set", "http.token="+token)
	printed := submatches(`(?m)^(\{"brokers":.*)$`, s.Output(), "")
	require.Len(t, printed, 1)
	facts := fields("dev ", decode[any](t, printed[0]))

	d.produce(d.delayed(0, "due", time.Hour))
	for _, request := range []struct{ method, path, body string }{
		{http.MethodGet, "/v1/dev/clock", ""},
		{http.MethodPost, "/v1/dev/advance", `{"by":"2h"}`},
		{http.MethodPost, "/v1/dev/advance", `{"to":"2000-01-01T00:00:00Z"}`},
		{http.MethodPut, "/v1/dev/advertise", fmt.Sprintf(`{"address":%q}`, d.broker.Addrs()[0])},
	} {
		status, text := s.request(request.method, request.path, request.body)
		route := fmt.Sprint(request.method, " ", request.path, " ", status)
		facts = append(facts, route)
		if status == http.StatusNoContent {
			continue
		}
		answer := decode[map[string]any](t, text)
		facts = append(facts, fields(route+" ", answer)...)
		if code, found := answer["code"]; found {
			facts = append(facts, contents(route+" .code", code)...)
		}
	}
	s.stop()
	return facts
}
