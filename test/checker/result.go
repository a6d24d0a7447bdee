package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// longWait is a lateness that no scheduler restart can explain. Result.Waited counts the deliveries that are later than this.
const longWait = 15 * time.Second

// sourceRecord is a record as it was read back from the source topic.
type sourceRecord struct {
	partition int32
	offset    int64
	due       int64 // epoch ms, from the timestamp in the log
	target    string
	record    *kgo.Record
	acked     int64          // when Kafka acknowledged it, in epoch ms by the checker's clock
	endedBy   *sourceRecord  // the record that cancels or replaces it, if any
	copies    []logged       // the copies that the schedulers appended, so that the record outlives the topic's retention
	versions  []version      // its original and new due times, if a release or reschedule tried to change it
	deleted   int64          // when its deletion was first seen, in epoch ms; 0: never
	overtime  bool           // written beyond the plan, because faults were late
	lateness  int64          // its source's max_lateness in ms; 0: none
	answers   []cancelAnswer // what `pending cancel` reported for it, in order
}

// arrived is one delivery of a record to a target or the dead-letter topic.
type arrived struct {
	topic     string
	partition int32
	offset    int64
	at        int64 // append time, epoch ms
	record    *kgo.Record
}

// rules is the input for checking deliveries: when faults were injected, how long around a fault duplicates
// are allowed, and how keys must be partitioned.
type rules struct {
	outages    []outage    // faults that may delay commits and acknowledgements
	kills      []time.Time // for each SIGKILL, a time just before it and one just after it
	sends      lastSends
	commits    commitTimes
	warnings   warnings
	window     time.Duration // how long before a kill a record may be uncommitted if commits are on time
	murmur     func(key []byte, partitions int32) int32
	partitions int32
	dlq        string // the dead-letter topic
}

// Result has a run's counts of deliveries and of each kind of violation.
type Result struct {
	Records    int   `json:"records"`
	Delivered  int   `json:"delivered"`
	Lost       int   `json:"lost"`
	Early      int   `json:"early"`
	EarliestMS int64 `json:"earliest_ms"` // by how many ms the earliest delivery was early
	Changed    int   `json:"changed"`     // key, value, headers or target differ
	Misplaced  int   `json:"misplaced"`   // not in the partition where a Java producer puts the key
	Disordered int   `json:"disordered"`  // out of offset order, despite equal due time and partitions
	Allowed    int   `json:"duplicates_allowed"`
	Forbidden  int   `json:"duplicates_forbidden"`
	OtherID    int   `json:"duplicates_with_another_id"`
	P50MS      int64 `json:"late_p50_ms"`
	P99MS      int64 `json:"late_p99_ms"`
	MaxMS      int64 `json:"late_max_ms"`
	Exits      int   `json:"bad_exits"` // processes that crashed, or did not exit cleanly after SIGTERM
	Seed       uint64

	Excuses map[string]int `json:"excuses,omitempty"` // the allowed duplicates, by cause

	Named         int `json:"named"`                  // records with a delay-name, including replacements
	Cancelled     int `json:"cancelled_in_time"`      // cancelled or replaced before the due time
	CloseCalls    int `json:"cancelled_just_in_time"` // cancelled within closeCall of the due time
	Revived       int `json:"cancelled_in_time_but_delivered"`
	CancelledLate int `json:"cancelled_late"`
	TooLate       int `json:"cancelled_late_and_delivered"`
	Leaked        int `json:"leaked"`                // a delay-name header or a cancel reached a target
	DeadLetters   int `json:"dead_letters"`          // valid records that were dead-lettered
	Unfinished    int `json:"unfinished_partitions"` // partitions whose commit never reached the end of the log

	Rescheduled    int `json:"rescheduled"`         // records with a confirmed release or reschedule
	NotRescheduled int `json:"not_rescheduled"`     // records for which no release or reschedule was confirmed
	Replaced       int `json:"replaced_by_command"` // named records that a release or reschedule produced again as new records; not checked
	Undone         int `json:"changes_undone"`      // deliveries that contradict what a release or reschedule reported

	CancelAnswers answerCounts `json:"cancel_answers,omitzero"`
	FalseAnswers  int          `json:"false_cancel_answers"`

	Expired  int `json:"expired"`               // dead letters of records that exceeded max_lateness
	Stale    int `json:"expired_but_delivered"` // deliveries of records that certainly exceeded it
	Replayed int `json:"replayed"`

	written, arrived, replayed variety

	ResidentMiB int     `json:"resident_mib"` // peak resident memory of any process
	Fat         int     `json:"too_much_resident"`
	Used        float64 `json:"used"`   // final value of the metric given with the flag -used, which shows that a feature was exercised
	Unused      int     `json:"unused"` // counts features under test that the run never exercised

	Retries  int `json:"retries"` // delivered from the retry topic
	Refused  int `json:"refused"` // dead-lettered as expected
	Copies   int `json:"carried_copies"`
	Outlived int `json:"delivered_after_deletion"` // delivered although Kafka deleted the original before it was due
	// OldestMS is the age in ms of the oldest record that a scheduler copied. It must stay below the topic's retention.
	OldestMS int64 `json:"oldest_carried_ms"`
	Faults   tally `json:"faults"`

	Waited          int `json:"waited"`           // planned records that were delivered more than longWait late
	Overtime        int `json:"overtime_records"` // written beyond the plan, because faults were late
	ProgressRecords int `json:"progress_records"`

	Example string `json:"example,omitempty"` // the first violation found
	details string // the first violations of each kind, with the history of their records
}

// Kept reports whether all guarantees held.
func (v Result) Kept() bool {
	return v.Lost+v.Early+v.Changed+v.Misplaced+v.Disordered+v.Forbidden+v.OtherID+v.Exits+v.Fat+v.Unused+
		v.Revived+v.Leaked+v.DeadLetters+v.Unfinished+v.Undone+v.FalseAnswers+v.Stale == 0
}

func (v Result) String() string {
	var cancels string
	if v.Named > 0 {
		cancels = fmt.Sprintf("named=%d delivered=%d cancelled=%d close_calls=%d revived=%d cancelled_late=%d too_late=%d leaked=%d unfinished=%d ",
			v.Named, v.Delivered, v.Cancelled, v.CloseCalls, v.Revived, v.CancelledLate, v.TooLate, v.Leaked, v.Unfinished)
	}
	if v.Allowed > 0 {
		cancels += fmt.Sprintf("excuses=%v ", v.Excuses)
	}
	if v.Copies > 0 {
		cancels += fmt.Sprintf("copies=%d outlived=%d oldest_carried=%dms ", v.Copies, v.Outlived, v.OldestMS)
	}
	if v.Rescheduled+v.NotRescheduled > 0 {
		cancels += fmt.Sprintf("rescheduled=%d not_rescheduled=%d replaced=%d undone=%d ", v.Rescheduled, v.NotRescheduled, v.Replaced, v.Undone)
	}
	if v.CancelAnswers != (answerCounts{}) {
		cancels += fmt.Sprintf("cancel_answers=%+v false_answers=%d ", v.CancelAnswers, v.FalseAnswers)
	}
	if v.Expired+v.Stale > 0 {
		cancels += fmt.Sprintf("expired=%d stale=%d ", v.Expired, v.Stale)
	}
	if v.Replayed > 0 {
		cancels += fmt.Sprintf("replayed=%d ", v.Replayed)
	}
	if v.Overtime > 0 {
		cancels += fmt.Sprintf("overtime_records=%d ", v.Overtime)
	}
	if v.ProgressRecords > 0 {
		cancels += fmt.Sprintf("progress_records=%d ", v.ProgressRecords)
	}
	return fmt.Sprintf("seed=%d records=%d lost=%d early=%d changed=%d misplaced=%d disordered=%d dup_allowed=%d dup_forbidden=%d dup_other_id=%d dead_letters=%d bad_exits=%d late p50=%dms p99=%dms max=%dms resident=%dMiB used=%.0f %s",
		v.Seed, v.Records, v.Lost, v.Early, v.Changed, v.Misplaced, v.Disordered, v.Allowed, v.Forbidden, v.OtherID, v.DeadLetters, v.Exits, v.P50MS, v.P99MS, v.MaxMS, v.ResidentMiB, v.Used, cancels+v.Example)
}

func (v *Result) fault(n *int, format string, args ...any) {
	*n++
	if v.Example == "" {
		v.Example = fmt.Sprintf(format, args...)
	}
	if *n <= detailed {
		v.details += fmt.Sprintf(format+"\n", args...)
	}
}

// judge compares the source records with their deliveries. Both are keyed by record number; deliveries are sorted by
// append time.
func judge(want map[int]sourceRecord, got map[int][]arrived, r rules) Result {
	v := Result{Records: len(want)}
	var late []int64
	for n, w := range want {
		copies, before := got[n], len(v.details)
		v.record(n, w, copies, r)
		if len(v.details) > before {
			v.details += history(w, copies) + "\n"
		}
		if len(copies) > 0 && !has(w.record, reasonHeader) {
			late = append(late, copies[0].at-max(w.asDelivered(copies[0]).due, w.acked))
			if late[len(late)-1] > longWait.Milliseconds() && !w.overtime {
				v.Waited++
			}
		}
	}
	v.order(want, got)
	slices.Sort(late)
	if len(late) > 0 {
		v.P50MS, v.P99MS, v.MaxMS = late[len(late)/2], late[len(late)*99/100], late[len(late)-1]
	}
	return v
}

func (v *Result) record(n int, w sourceRecord, copies []arrived, r rules) {
	if has(w.record, nameHeader) {
		v.Named++
	}
	if w.overtime {
		v.Overtime++
	}
	v.written.add(w.record)
	v.carried(w)
	v.checkAnswers(n, w, copies, r)
	v.checkChanges(n, w, copies, r)
	if len(copies) > 0 {
		v.checkCancel(n, w.asDelivered(copies[len(copies)-1]), copies)
	} else {
		v.checkCancel(n, w, nil)
	}
	if len(copies) == 0 {
		if w.duty() == deliver {
			v.fault(&v.Lost, "record %d (%d/%d, due %d) never arrived", n, w.partition, w.offset, w.due)
		}
		return
	}
	v.Delivered++
	switch {
	case has(w.record, reasonHeader):
		v.Refused++
	case has(w.record, retryCountHeader) && !copies[0].deadLetter():
		v.Retries++
	}
	if w.deleted > 0 && w.deleted < w.asDelivered(copies[0]).due {
		v.Outlived++
	}
	for i, c := range copies {
		v.checkDelivery(n, w.asDelivered(c), c, r)
		if i > 0 {
			v.checkDuplicate(n, w, copies[i-1], c, r)
		}
	}
}

func (v *Result) carried(w sourceRecord) {
	v.Copies += len(w.copies)
	previous := w.record.Timestamp.UnixMilli()
	for _, c := range w.copies {
		v.OldestMS, previous = max(v.OldestMS, c.at-previous), c.at
	}
}

func (v *Result) checkDelivery(n int, w sourceRecord, c arrived, r rules) {
	v.arrived.add(c.record)
	if c.at < w.due {
		v.EarliestMS = max(v.EarliestMS, w.due-c.at)
		v.fault(&v.Early, "record %d was appended %d ms early", n, w.due-c.at)
	}
	if has(c.record, nameHeader) || has(c.record, cancelHeader) {
		v.fault(&v.Leaked, "record %d arrived with its %s or %s", n, nameHeader, cancelHeader)
	}
	switch {
	case has(w.record, reasonHeader):
	case w.expiredAs(c):
		v.Expired++
		w.target = r.dlq
	case c.deadLetter():
		v.fault(&v.DeadLetters, "record %d was dead-lettered as %s: %s", n, value(c.record, "dlq-reason"), value(c.record, "dlq-detail"))
		return
	case w.mustExpire():
		v.fault(&v.Stale, "record %d was delivered, although it was written %s ms overdue", n, value(w.record, overdueHeader))
	}
	if why := differs(w, c); why != "" {
		v.fault(&v.Changed, "record %d: %s", n, why)
	}
	if w.record.Key != nil && !c.deadLetter() && c.partition != r.murmur(w.record.Key, r.partitions) {
		v.fault(&v.Misplaced, "record %d is in partition %d", n, c.partition)
	}
}

// checkDuplicate checks that a repeated delivery of record n is allowed. Both deliveries must have the same delay-id, and an
// injected fault must excuse the second. A graceful stop does not count as a fault.
func (v *Result) checkDuplicate(n int, w sourceRecord, first, c arrived, r rules) {
	// A record can expire before it is repeated. Its dead letter has no delay-id.
	if first.deadLetter() == c.deadLetter() && value(first.record, "delay-id") != value(c.record, "delay-id") {
		v.fault(&v.OtherID, "record %d came again with another delay-id", n)
		return
	}
	excuse := r.excuse(w, first, c)
	if excuse == "" {
		v.fault(&v.Forbidden, "record %d came again; its first copy is of %s", n, clock(first.at))
		return
	}
	if v.Excuses == nil {
		v.Excuses = map[string]int{}
	}
	v.Excuses[excuse]++
	v.Allowed++
}

// setAsideAfter is how long named records wait for a search before unnamed ones pass them.
const setAsideAfter = time.Second

// order checks that records with the same source partition and due time reach each target partition in offset order, ignoring
// duplicates. It skips dead letters, records without a key (each attempt may pick another partition), and records that the
// scheduler copied within the source (the copy's offset decides their order). An unnamed record may pass a named one that has waited
// for the search for its cancels.
func (v *Result) order(want map[int]sourceRecord, got map[int][]arrived) {
	type line struct {
		from  topicPartition
		due   int64
		topic string
		to    int32
		// Tenants take turns, so only the records of one tenant have an order.
		tenant string
	}
	type pair struct {
		source, target, at int64
		named              bool
	}
	lines := map[line][]pair{}
	for n, w := range want {
		if c := got[n]; len(c) > 0 && w.record.Key != nil && len(w.copies) == 0 && !c[0].deadLetter() {
			l := line{topicPartition{w.record.Topic, w.partition}, w.due, c[0].topic, c[0].partition, value(w.record, tenantHeader)}
			lines[l] = append(lines[l], pair{w.offset, c[0].offset, c[0].at, has(w.record, nameHeader)})
		}
	}
	for l, pairs := range lines {
		slices.SortFunc(pairs, func(a, b pair) int { return int(a.source - b.source) })
		var last, lastBinding pair // the latest arrivals so far: of all records, and of those that no record may pass
		for _, p := range pairs {
			before := lastBinding
			if p.named {
				before = last
			}
			if p.target < before.target {
				v.fault(&v.Disordered, "%v, due %d: offset %d before %d in %s/%d, appended at %d and %d",
					l.from, l.due, p.source, before.source, l.topic, l.to, p.at, before.at)
			}
			if p.target >= last.target {
				last = p
			}
			mayHaveWaited := p.named && p.at-l.due >= setAsideAfter.Milliseconds()
			if !mayHaveWaited && p.target >= lastBinding.target {
				lastBinding = p
			}
		}
	}
}
