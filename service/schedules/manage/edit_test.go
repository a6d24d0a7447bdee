package manage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
)

func edit(f Form, named ...string) Request {
	f.Name = "a"
	e := &Edit{Named: map[string]bool{}}
	for _, name := range named {
		e.Named[name] = true
	}
	return Request{Action: Set, Forms: []*Form{&f}, Edit: e}
}

func textHeaders(pairs ...string) (headers []delay.Header) {
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		headers = append(headers, delay.Header{Key: []byte(name), Value: []byte(value)})
	}
	return headers
}

func TestEditChangesOnlyWhatItNames(t *testing.T) {
	f := setUp(t, 1)
	removal := edit(Form{})
	removal.Edit.RemoveHeaders = []string{"tenant"}
	for _, c := range []struct {
		request Request
		want    string // the differences, or the error
	}{
		{edit(Form{}), ""},
		{edit(Form{RawHeaders: textHeaders("tenant=acme")}), ""},
		{edit(Form{Value: "new"}, "value"), "[value: old -> new]"},
		{edit(Form{}, "value", "end", "jitter"), "[end: Sat 2090-07-01 09:00:00 CEST -> (none) jitter: 5m -> (none) value: old -> (none)]"},
		{edit(Form{Cron: "@daily"}, "cron"), "[cron: (none) -> @daily every: 1mo -> (none)]"},
		{edit(Form{Start: "2090-01-15 10:00"}, "start"), "[start: Sun 2090-01-01 09:00:00 CET -> Sun 2090-01-15 10:00:00 CET]"},
		{edit(Form{Zone: "Asia/Tokyo"}, "zone"), "[zone: Europe/Berlin -> Asia/Tokyo start: Sun 2090-01-01 09:00:00 CET -> Sun 2090-01-01 09:00:00 JST " +
			"end: Sat 2090-07-01 09:00:00 CEST -> Sat 2090-07-01 09:00:00 JST]"},
		{edit(Form{RawHeaders: textHeaders("new=1", "tenant=b")}), "[headers: tenant=acme -> tenant=b, new=1]"},
		{edit(Form{RawHeaders: textHeaders("new=1")}, "headers"), "[headers: tenant=acme, team=x -> new=1]"},
		{removal, "[headers: tenant=acme -> (none)]"},
		{edit(Form{Start: "2091-01-01"}, "start"), "error: the start is after its end, 2090-07-01 09:00:00"},
		{edit(Form{}, "zone"), "error: needs a zone"},
		{edit(Form{}, "every"), "error: neither"},
		{edit(Form{Cron: "@daily", Every: "1h"}, "cron", "every"), "error: both"},
	} {
		f.produce(record("a", "old", "schedule-every=1mo", "schedule-zone=Europe/Berlin", "schedule-start=2090-01-01T08:00:00Z",
			"schedule-end=2090-07-01T07:00:00Z", "schedule-missed=none", "schedule-jitter=5m", "schedule-paused=true", "tenant=acme", "team=x"))
		p, err := f.do(c.request)
		if want, fails := strings.CutPrefix(c.want, "error: "); fails {
			require.ErrorIs(t, err, ErrInvalid)
			require.ErrorContains(t, err, want)
			continue
		}
		require.NoError(t, err, c.want)
		if c.want == "" {
			require.Empty(t, p.Changes)
			continue
		}
		require.Equal(t, c.want, fmt.Sprint(p.Changes[0].Differences))
		require.Len(t, p.Changes[0].Fields, len(p.Changes[0].Differences))
		require.Empty(t, f.must(c.request).Changes, c.want)
	}
}

func TestEditOfInvalidScheduleDropsNoSetting(t *testing.T) {
	f := setUp(t, 1)
	f.produce(record("a", "kept", "schedule-zone=Mars", "schedule-end=soon"))
	_, err := f.do(edit(Form{Zone: "UTC"}, "zone"))
	require.ErrorContains(t, err, "its end cannot be kept")
	f.must(edit(Form{Zone: "UTC"}, "zone", "end"))
	require.Equal(t, "active kept", f.show("a").State+" "+f.show("a").Value.Text)
}

func TestEditLosesNoSimultaneousChange(t *testing.T) {
	for name, c := range map[string]struct {
		before, during *kgo.Record
		want           string
	}{
		"new amount": {record("a", "old"), record("a", "new"), "new"},
		"creation":   {tombstone("a"), record("a", "new"), "new"},
		"deletion":   {record("a", "old"), tombstone("a"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := setUp(t, 1)
			f.produce(c.before)
			f.beforeWrite = func() {
				f.beforeWrite = func() {}
				f.produce(c.during)
			}
			_, err := f.do(edit(Form{Target: "orders", Every: "2h"}, "target", "every"))
			require.ErrorIs(t, err, ErrConflict)
			if c.want == "" {
				require.Empty(t, f.list(Query{}).Schedules)
				return
			}
			require.Equal(t, "1h "+c.want, f.show("a").Every+" "+f.show("a").Value.Text)
		})
	}
}

func TestDifferencesAreMaskedAndShort(t *testing.T) {
	f := setUp(t, 1, func(c *config.Config) { c.DeadLetters.Mask = []string{"card"} })
	value := func(card, cents string) string {
		return fmt.Sprintf(`{"note":%q,"card":%q,"cents":%s}`, strings.Repeat("x", 1000), card, cents)
	}
	f.produce(record("a", value("4242-4242", "999"), "card=4242-4242"))
	shown := fmt.Sprint(f.must(edit(Form{Value: value("5555-5555", "499"), RawHeaders: textHeaders("card=5555-5555")}, "value")).Changes[0].Differences)
	require.Regexp(t, `^\[value: \.\.\.x+","card":"\*\*\*","cents":999} -> .*499} headers: card=\*\*\* -> card=\*\*\*]$`, shown)
	require.Less(t, len(shown), 200)
	require.NotContains(t, fmt.Sprint(f.must(edit(Form{Value: "card 6666"}, "value")).Changes[0].Differences), "6666")
}
