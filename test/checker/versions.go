package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// version is one of a record's due times: the original one, or one that a release or reschedule asked for.
type version struct {
	due     int64  // epoch ms
	outcome string // the outcome that the release or reschedule command reported; "": none
}

func (v version) confirmed() bool { return v.outcome == "rescheduled" }

// denied reports whether the release or reschedule command said that the change did not take effect.
func (v version) denied() bool {
	return v.outcome == "already_sent" || v.outcome == "not_found" || v.outcome == "refused"
}

// dueOfCopy returns the new due time (epoch ms) in the copy of a record that a release or reschedule appended, or 0.
func dueOfCopy(rec *kgo.Record) int64 {
	due, _ := strconv.ParseInt(value(rec, "deliver-at"), 10, 64)
	return due
}

// readAnswers adds what the `scheduler pending` commands reported to the records that they selected.
func (r *run) readAnswers(ctx context.Context, want map[int]sourceRecord) error {
	if r.o.commands() == 0 {
		return nil
	}
	ends, err := r.ends(ctx, r.sources())
	if err != nil {
		return err
	}
	l := &r.log
	if !await(ctx, readWait, func() bool { return l.reached(ends) }) {
		return fmt.Errorf("read %v up to %v: timed out", r.sources(), ends)
	}
	return errors.Join(l.addVersions(want, r.changes), l.addCancels(want, r.cancels))
}

// addVersions sets the field versions of each record that a release or reschedule tried to change. It takes the due times from
// the source topic, in log order, because a failed command may have written a change without reporting it. Then it adds the
// outcomes that the commands reported.
func (l *sourceLog) addVersions(want map[int]sourceRecord, results changeLog) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n, dues := range l.changes {
		w := want[n]
		w.versions = []version{{due: w.due}}
		for _, due := range dues {
			w.versions = append(w.versions, version{due: due})
		}
		want[n] = w
	}
	for _, n := range l.replaced { // Skip records that a release or reschedule produced again as new records: their guarantees are weaker.
		delete(want, n)
	}
	for _, result := range results {
		n, known := l.numbers[result.Position]
		if known && slices.Contains(l.replaced, n) {
			continue
		}
		reported := version{result.NewDue.UnixMilli(), result.Outcome}
		switch i := want[n].version(reported.due); {
		case known && i >= 0:
			if !want[n].versions[i].confirmed() {
				want[n].versions[i] = reported
			}
		case reported.confirmed():
			return fmt.Errorf("%s is reported as rescheduled to %s, but the log has no such copy", result.Position, clock(reported.due))
		}
	}
	return nil
}

// version returns the index in a.versions of the given due time, or -1.
func (a sourceRecord) version(due int64) int {
	return slices.IndexFunc(a.versions, func(v version) bool { return v.due == due })
}

// lastConfirmed returns the index in a.versions of the last due time that a release or reschedule reported as applied. It
// returns 0, the original due time, if there is none.
func (a sourceRecord) lastConfirmed() (last int) {
	for i, v := range a.versions {
		if v.confirmed() {
			last = i
		}
	}
	return last
}

// asDelivered returns the source record with the due time that the delivery c has in its delay-due header. If no release or
// reschedule asked for that time, the original due time stays, and the checker later reports the header as wrong.
func (a sourceRecord) asDelivered(c arrived) sourceRecord {
	due, _ := strconv.ParseInt(value(c.record, "delay-due"), 10, 64)
	if c.deadLetter() { // It has no delay-due, but keeps the headers of a rescheduled copy.
		due = dueOfCopy(c.record)
	}
	if a.version(due) >= 0 {
		a.due = due
	}
	return a
}

// cancelledAt returns when the record's last cancel was acknowledged or reported, or 0.
func (a sourceRecord) cancelledAt() (at int64) {
	if a.endedBy != nil {
		at = a.endedBy.acked
	}
	for _, answer := range a.answers {
		if answer.mayCancel() {
			at = max(at, answer.at)
		}
	}
	return at
}

// lastDue returns the latest of the record's original and rescheduled due times, or 0. It ignores times so far ahead (see
// farDelay) that they fall after the run.
func (a sourceRecord) lastDue() (last int64) {
	far := time.Now().Add(farDelay / 2).UnixMilli()
	for _, v := range append([]version{{due: a.due}}, a.versions...) {
		if v.due < far {
			last = max(last, v.due)
		}
	}
	return last
}

// checkChanges checks a record's deliveries against what the release and reschedule commands reported. The record must arrive
// with the due time of the last confirmed change, or of a later unconfirmed one. An additional delivery with an older due time is
// allowed only if a fault kept that delivery from being committed.
func (v *Result) checkChanges(n int, w sourceRecord, copies []arrived, r rules) {
	if len(w.versions) == 0 || has(w.record, reasonHeader) {
		return
	}
	current := w.lastConfirmed()
	if current > 0 {
		v.Rescheduled++
	} else {
		v.NotRescheduled++
	}
	arrivedAsConfirmed := false
	for _, c := range copies {
		sent := w.version(w.asDelivered(c).due)
		switch {
		case w.versions[sent].denied():
			v.fault(&v.Undone, "record %d arrived with the due time of a change that was reported as %s", n, w.versions[sent].outcome)
		case sent >= current:
			arrivedAsConfirmed = true
		case !r.uncommitted(topicPartition{w.record.Topic, w.partition}, c, max(copies[len(copies)-1].at, w.cancelledAt())):
			v.fault(&v.Undone, "record %d arrived as due %s, but was rescheduled to %s", n, clock(w.versions[sent].due), clock(w.versions[current].due))
		}
	}
	if len(copies) > 0 && !arrivedAsConfirmed && w.endedBy == nil && !w.mayBeCancelled() {
		v.fault(&v.Undone, "record %d never arrived with its confirmed due time %s", n, clock(w.versions[current].due))
	}
}
