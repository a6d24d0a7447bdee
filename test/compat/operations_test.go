//go:build compat

package compat

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

const day = 24 * time.Hour

// operation is something that users ordinarily do. It must not wait for an outcome in which the versions may differ.
type operation struct {
	name string
	run  func(d *deployment, tr *transcript)
	// shows matches a line of the current version's transcript, so that the operation cannot pass by doing nothing.
	shows string
}

var operations = []operation{
	{"timers and retries", timersAndRetries, `restarted: orders has released #1`},
	{"target loses records", targetLosesRecords, `sent: history of payment: sent`},
	{"restart with refusals queued", restartWithRefusalsQueued, `restarted: orders-dlq has malformed #1`},
	{"lower max_delay", lowerMaxDelay, `restarted: pending list has long #1: \w+ for 50 days`},
	{"postpone before max_delay is raised", postponeBeforeRollout, `rolled out: pending list has within #1: \w+ for 3 days`},
	{"cancel before the due time", cancelBeforeDueTime, `overdue: history of cancelled: cancelled`},
	{"wrong file rolled back", rollBackWrongFile, `rolled back: orders has timer #1`},
	{"new topic beside another group", newTopicBesideAnotherGroup, `created: orders has payment #1`},
	{"another group starts later", anotherGroupStartsLater, `both ran: orders has after #1`},
	{"hold and send", holdAndDecide("--overdue", "send"), `decided: orders has delivered #2`},
	{"hold and drop", holdAndDecide("--overdue", "drop"), `decided: history of unsent: dropped`},
	{"hold and send since", holdAndDecide("--since", time.Now().Add(-time.Hour).Format(time.RFC3339)), `decided: orders has unsent #1`},
	{"replay", replayFailures, `replayed: orders has account #2: v2`},
	{"replay without the source", replayWithoutSource, `replayed: orders has account #2: v2`},
}

// withSetting adds a setting to the source of delays.
func (d *deployment) withSetting(setting string) *deployment {
	d.t.Helper()
	return d.with("-delay]", "-delay], "+setting)
}

func (d *deployment) malformed(key string) *kgo.Record {
	return d.record("-delay", 0, key, "target-topic", d.name, "delay-ms", "soon")
}

func (d *deployment) cancelOf(key string) *kgo.Record {
	return d.record("-delay", 0, key, "delay-cancel", key)
}

func timersAndRetries(d *deployment, tr *transcript) {
	for _, key := range []string{"cancelled", "replaced", "removed", "postponed", "released"} {
		d.produce(named(d.delayed(0, key, day), key))
	}
	d.produce(
		named(d.delayed(0, "cancelled-late", 0), "cancelled-late"),
		d.record("-delay", 0, "expired", "target-topic", d.name, "delay-ms", "0", "delay-expires-at", "2020-01-01T00:00:00Z"),
		d.record("-retry", 0, "retried", "original-topic", d.name, "retry-count", "1"),
	)
	tr.run(d)

	d.produce(d.cancelOf("cancelled"), d.cancelOf("cancelled-late"), named(d.delayed(0, "replaced", 0), "replaced"))
	s := d.start(tr.version, "run")
	d.awaitIdle(s)
	d.changePending(tr.version, "cancel", "--key", "removed")
	d.changePending(tr.version, "reschedule", "--key", "postponed", "--delay", "3d")
	d.changePending(tr.version, "release", "--key", "released")
	d.finish(s)
	tr.observe(d, "restarted", "cancelled", "replaced", "removed", "postponed", "released", "cancelled-late", "expired", "retried", "absent")
}

func targetLosesRecords(d *deployment, tr *transcript) {
	keys := []string{"payment", "cancelled-late"}
	d.produce(d.delayed(0, "payment", 0), named(d.delayed(0, "cancelled-late", 0), "cancelled-late"))
	tr.run(d)
	d.produce(d.cancelOf("cancelled-late"))
	tr.run(d)
	tr.observe(d, "sent", keys...)

	older := d.record("", 0, "older-event")
	older.Timestamp = time.Now().Add(-day)
	testkafka.DeleteRecords(d.t, d.broker, d.name, testkafka.ProduceTo(d.t, d.broker, older)[0].Offset)
	tr.observe(d, "expired", keys...)

	d.broker.DeleteTopic(d.name)
	d.broker.CreateTopic(d.name, 1, nil)
	tr.observe(d, "recreated", keys...)
}

// A missing DLQ keeps the refusals queued until the restart.
func restartWithRefusalsQueued(d *deployment, tr *transcript) {
	d = d.withSetting("max_delay: 5d, targets: {allow: [" + d.name + "]}")
	d.broker.DeleteTopic(d.name + "-dlq")
	d.produce(
		d.delayed(0, "timer", day),
		d.malformed("malformed"),
		d.delayed(0, "too-long", 50*day),
		d.record("-delay", 0, "forbidden", "target-topic", "payroll", "delay-ms", fmt.Sprint(day.Milliseconds())),
	)
	s := d.start(tr.version, "run")
	s.awaitProgress("exact")
	d.requireDelivered(d.name, d.produce(d.delayed(0, "due", 0)))
	s.stop()

	d.broker.CreateTopic(d.name+"-dlq", 1, nil)
	tr.run(d)
	tr.observe(d, "restarted", "timer", "malformed", "too-long", "forbidden", "due")
}

func lowerMaxDelay(d *deployment, tr *transcript) {
	d.produce(d.delayed(0, "short", day), d.delayed(0, "long", 50*day), d.delayed(0, "due", 0))
	tr.run(d)

	d = d.withSetting("max_delay: 5d")
	d.produce(d.delayed(0, "new", 50*day))
	tr.run(d)
	s := d.start(tr.version, "run")
	d.awaitIdle(s)
	retention := decode[struct {
		LowestSafe int64 `json:"lowest_safe_ms"`
	}](d.t, d.cli(tr.version, "topics", "retention", "--topic", d.name+"-delay", "-o", "json"))
	tr.addf(d, "restarted: the lowest safe retention is %d days", retention.LowestSafe/day.Milliseconds())
	s.stop()
	tr.observe(d, "restarted", "short", "long", "new", "due")
}

func postponeBeforeRollout(d *deployment, tr *transcript) {
	running := d.withSetting("max_delay: 5d")
	raised := d.withSetting("max_delay: 60d")
	postpone := func(key, by string) {
		out := raised.cli(tr.version, "pending", "reschedule", "--key", key, "--delay", by, "--yes", "--timeout", timeout.String())
		preview, result, _ := strings.Cut(out, "OUTCOME")
		tr.addf(d, "postponed %s: the preview warns: %t, the result: %t", key, strings.Contains(preview, "max_delay"), strings.Contains(result, "max_delay"))
	}
	d.produce(d.delayed(0, "due", 0), d.delayed(0, "within", day), d.delayed(0, "beyond", day), d.delayed(0, "afterwards", day))
	s := running.start(tr.version, "run")
	d.awaitIdle(s)
	d.awaitCommitted(d.name, 1)
	postpone("within", "3d")
	postpone("beyond", "50d")
	d.finish(s)

	tr.run(raised)
	s = raised.start(tr.version, "run")
	d.awaitIdle(s)
	postpone("afterwards", "50d")
	d.finish(s)
	tr.addPending(raised, "rolled out")
}

// The records are backdated, and a pause keeps the timer pending until its cancel is read.
func cancelBeforeDueTime(d *deployment, tr *transcript) {
	older := d.record("", 0, "older") // It proves that the target was not recreated.
	older.Timestamp = time.Now().Add(-time.Hour)
	d.produce(older)
	d.cli(tr.version, "targets", "pause", d.name)
	timer := d.delayed(0, "cancelled", 5*time.Minute)
	timer.Timestamp = time.Now().Add(-10 * time.Minute)
	d.produce(timer)
	cancel := d.controlFor(timer)
	cancel.Timestamp = timer.Timestamp.Add(time.Minute)
	d.produce(cancel)
	for range 8 { // A commit keeps a cancel's outcome for a minute, or until this many more have come.
		d.cancelAt(timer)
	}
	tr.run(d)

	d.cli(tr.version, "targets", "resume", d.name)
	d.produce(d.delayed(0, "after", 0))
	tr.run(d)
	tr.observe(d, "overdue", "cancelled", "after")
}

func rollBackWrongFile(d *deployment, tr *transcript) {
	d.produce(d.delayed(0, "timer", day), d.delayed(0, "postponed", day), d.delayed(0, "before", 0))
	s := d.start(tr.version, "run")
	d.awaitIdle(s)
	d.changePending(tr.version, "reschedule", "--key", "postponed", "--delay", "3d")
	d.finish(s)

	keys := []string{"timer", "postponed", "before", "meanwhile"}
	wrong := d.withSetting("targets: {allow: [staging-*]}")
	d.produce(d.delayed(0, "meanwhile", 0))
	tr.run(wrong)
	tr.run(wrong)
	tr.observe(wrong, "changed", keys...)

	s = d.start(tr.version, "run")
	d.awaitIdle(s)
	d.changePending(tr.version, "release", "--key", "timer")
	d.finish(s)
	tr.observe(d, "rolled back", keys...)
}

// twoGroups returns two deployments whose patterns match the same source. Staging may not send to production's target.
func (d *deployment) twoGroups() (production, staging *deployment) {
	d.t.Helper()
	production = d.with(d.name+"-delay]", d.name+"*-delay]")
	production = production.with("group: {", "group: {session_timeout: 2m, ")
	staging = production.with("id: "+d.name, "id: "+d.name+"-staging").withSetting("targets: {allow: [staging-*]}")
	return production, staging
}

func newTopicBesideAnotherGroup(d *deployment, tr *transcript) {
	production, staging := d.twoGroups()
	source := d.name + "-delay"
	d.broker.DeleteTopic(source)
	ours := production.start(tr.version, "run")
	theirs := staging.start(tr.version, "run")

	ours.Signal(syscall.SIGSTOP) // so that staging notices the topic first
	d.broker.CreateTopic(source, 1, map[string]string{"retention.ms": "-1"})
	d.produce(d.delayed(0, "overdue", 0))
	d.awaitIdle(theirs)
	d.awaitCommitted(d.name+"-staging", 1)
	ours.Signal(syscall.SIGCONT)
	d.awaitIdle(ours)

	d.produce(d.delayed(0, "payment", 0))
	d.finish(ours, theirs)
	tr.observe(production, "created", "overdue", "payment")
}

func anotherGroupStartsLater(d *deployment, tr *transcript) {
	production, staging := d.twoGroups()
	d.produce(d.delayed(0, "before", 0), d.delayed(0, "timer", day))
	ours := production.start(tr.version, "run")
	d.awaitCommitted(d.name, 1)
	theirs := staging.start(tr.version, "run")
	d.awaitIdle(theirs)

	d.produce(d.delayed(0, "after", 0))
	d.finish(theirs, ours)
	tr.observe(production, "both ran", "before", "timer", "after")
}

func (d *deployment) awaitCommitted(group string, offset int64) {
	d.t.Helper()
	await(d.t, "the committed offset of "+group, offset, func() int64 {
		return testkafka.Committed(d.t, d.broker, group, d.name+"-delay")[0].Offset
	})
}

// holdAndDecide loses the group's commits, restarts during the hold, and ends it with the given flags.
func holdAndDecide(decision ...string) func(*deployment, *transcript) {
	return func(d *deployment, tr *transcript) {
		d = d.withSetting("max_delay: 5d")
		old := d.delayed(0, "delivered", 0)
		old.Timestamp = time.Now().Add(-day)
		d.produce(d.delayed(0, "timer", day), old, d.delayed(0, "too-long", 50*day))
		tr.run(d)

		keys := []string{"timer", "delivered", "too-long", "unsent"}
		d.produce(d.delayed(0, "unsent", 0))
		d.deleteGroup(d.name)
		tr.run(d)
		tr.observe(d, "held", keys...)

		s := d.start(tr.version, "run")
		d.awaitIdle(s)
		d.cli(tr.version, append([]string{"offsets", "accept", "--yes", "--wait", timeout.String()}, decision...)...)
		s.awaitHold(false)
		d.produce(d.delayed(0, "after", 0))
		d.finish(s)
		tr.observe(d, "decided", keys...)
	}
}

// exhaust fails one key with v2, v1 and v1 again, as a consumer does that got their last retries from a source.
func (d *deployment) exhaust(suffix string) {
	d.t.Helper()
	for i, origin := range []string{"2", "1", "1"} {
		r := d.record(suffix, 0, "v"+origin, "original-topic", d.name, "original-partition", "0", "original-offset", origin,
			"retry-count", "99", "previous-topic", d.name, "delay-id", d.name+suffix+"/0/"+strconv.Itoa(100+i)+"/1790000000000")
		r.Key = []byte("account")
		d.produce(r)
	}
}

// replayAll replays the DLQ twice. The second replay should find nothing to send.
func replayAll(d *deployment, tr *transcript, keys ...string) {
	s := d.start(tr.version, "dlq", "run")
	s.awaitIncidents(len(d.committedRecords(d.name + "-dlq")))
	s.stop()
	for _, step := range []string{"replayed", "repeated"} {
		tr.addAnswer(d, step, []string{".state", ".selected", ".sent", ".merged", ".left"}, "dlq", "replay", d.name+"-dlq", "--yes")
	}
	tr.run(d)
	tr.observe(d, "replayed", keys...)
}

func replayFailures(d *deployment, tr *transcript) {
	for range 2 { // These timers have inherited one origin, and are still distinct.
		d.produce(d.record("-delay", 0, "reminder", "target-topic", d.name, "delay-ms", "0",
			"original-topic", d.name, "original-partition", "0", "original-offset", "7"))
	}
	wrong := d.withSetting("targets: {allow: [staging-*]}")
	tr.run(wrong)
	d.exhaust("-retry") // after the timers, so that the dead letters have the same offsets in each run
	tr.run(d)
	replayAll(d, tr, "account", "reminder")
}

// The retry topic has a name of its own, which the replay's file lacks.
func replayWithoutSource(d *deployment, tr *transcript) {
	d.broker.CreateTopic(d.name+".failed", 1, nil)
	d.exhaust(".failed")
	source := fmt.Sprintf("\nsources:\n  - {topics: [%[1]s.failed], business_topic: %[1]s, dead_letter_topic: %[1]s-dlq, retry: {}}", d.name)
	s := d.with("\nsources:", source).start(tr.version, "run")
	d.requireDelivered(d.name+"-dlq", []string{"v2", "v1", "v1"})
	d.finish(s)
	replayAll(d, tr, "account")
}
