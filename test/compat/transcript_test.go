//go:build compat

package compat

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transcript is what users see of an operation under one version. Its lines have neither times nor the deployment's name.
type transcript struct {
	version version
	lines   []string
}

var timestamps = regexp.MustCompile(`\b1\d{12}\b|\d{4}-\d\d-\d\dT[\d:.]+Z`)

func (tr *transcript) addf(d *deployment, format string, args ...any) {
	line := strings.ReplaceAll(fmt.Sprintf(format, args...), d.name, "orders")
	tr.lines = append(tr.lines, timestamps.ReplaceAllString(line, "TIME"))
}

// run runs a scheduler until it has nothing left to do.
func (tr *transcript) run(d *deployment) {
	d.t.Helper()
	d.finish(d.start(tr.version, "run"))
}

// observe adds the target, the dead letters, the pending records and the history of some keys. No scheduler may be running.
func (tr *transcript) observe(d *deployment, step string, keys ...string) {
	d.t.Helper()
	tr.addTopic(d, step, d.name)
	tr.addTopic(d, step, d.name+"-dlq")
	tr.addPending(d, step)
	for _, key := range keys {
		tr.addHistory(d, step, key)
	}
}

// addTopic numbers each key's records, because only their order is promised.
func (tr *transcript) addTopic(d *deployment, step, topic string) {
	d.t.Helper()
	counts := map[string]int{}
	for _, r := range d.committedRecords(topic) {
		key := string(r.Key)
		counts[key]++
		tr.addf(d, "%s: %s has %s #%d: %s %s", step, topic, key, counts[key], r.Value, headersOf(r))
	}
}

func headersOf(r *kgo.Record) (all []string) {
	for _, h := range r.Headers {
		all = append(all, h.Key+"="+string(h.Value))
	}
	return all
}

func (tr *transcript) addPending(d *deployment, step string) {
	d.t.Helper()
	type record struct {
		Key, State, Target, Refused string
		Due                         time.Time
	}
	list := decode[struct{ Records []record }](d.t, d.cli(tr.version, "pending", "list", "--limit", "1000", "-o", "json"))
	counts := map[string]int{}
	for _, r := range list.Records {
		counts[r.Key]++
		days := max(0, r.Due.Sub(d.now()).Round(day)/day)
		tr.addf(d, "%s: pending list has %s #%d: %s for %d days, then %s", step, r.Key, counts[r.Key], r.State, days, cmp.Or(r.Refused, r.Target))
	}
}

// addHistory sorts the events, because those of one millisecond may come in any order.
func (tr *transcript) addHistory(d *deployment, step, key string) {
	d.t.Helper()
	history := decode[struct {
		Summary string
		Events  []struct {
			Kind, Verification, Reason string
			WaitsFor                   string `json:"waits_for"`
		}
	}](d.t, d.cli(tr.version, "history", key, "-o", "json"))
	var events []string
	for _, e := range history.Events {
		words := strings.Fields(fmt.Sprintln(e.Kind, e.Verification, e.Reason, e.WaitsFor))
		events = append(events, strings.Join(words, "/"))
	}
	slices.Sort(events)
	tr.addf(d, "%s: history of %s: %s %s", step, key, history.Summary, events)
}

// addAnswer adds some top-level fields of a command's JSON output.
func (tr *transcript) addAnswer(d *deployment, step string, fields []string, args ...string) {
	d.t.Helper()
	for _, fact := range d.answer(tr.version, args...) {
		field, _, _ := strings.Cut(fact, " ")
		if slices.Contains(fields, field) {
			tr.addf(d, "%s: %s %s answers %s", step, args[0], args[1], fact)
		}
	}
}

// activity is the part of a partition's status that says whether it has work.
type activity struct {
	Topic, Phase, Progress string
	Rebuilding             bool
	Position               int64
	Overdue                int
	InFlight               int   `json:"in_flight"`
	NextDue                int64 `json:"next_due_ms"`
}

// isIdle assumes that each record is due either within an hour, or long after the test.
func (a activity) isIdle(end int64, now time.Time) bool {
	if a.Phase == "left_alone" {
		return true
	}
	started := a.Progress == "exact" && !a.Rebuilding
	dueSoon := a.NextDue != 0 && time.UnixMilli(a.NextDue).Sub(now) < time.Hour
	sending := dueSoon || a.Overdue+a.InFlight > 0
	return started && a.Position >= end && !sending
}

// awaitIdle waits until a member has done all that it will do with the sources. It expects no particular outcome.
func (d *deployment) awaitIdle(s *server) {
	d.t.Helper()
	for _, topic := range []string{d.name + "-delay", d.name + "-retry"} {
		end := d.endOf(topic)
		await(d.t, topic, "idle", func() string {
			all := decode[struct{ Partitions []activity }](d.t, s.get("/v1/status")).Partitions
			if slices.ContainsFunc(all, func(a activity) bool { return a.Topic == topic && a.isIdle(end, d.now()) }) {
				return "idle"
			}
			return fmt.Sprintf("%+v", all)
		})
	}
}

// finish stops the members once all are idle.
func (d *deployment) finish(members ...*server) {
	d.t.Helper()
	for _, s := range members {
		d.awaitIdle(s)
	}
	for _, s := range members {
		s.stop()
	}
}
