package pending

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/produce"
)

// Outcome is the result of a cancel, reschedule or release for one record.
type Outcome string

// The values of Outcome.
const (
	Cancelled    Outcome = "cancelled"
	Rescheduled  Outcome = "rescheduled"
	WouldChange  Outcome = "would_change" // the result of a dry run
	AlreadySent  Outcome = "already_sent" // the record was already delivered or dead-lettered
	NotFound     Outcome = "not_found"    // the record does not exist, or was already cancelled or replaced
	NotConfirmed Outcome = "not_confirmed"
	Refused      Outcome = "refused" // the record stays pending, unchanged
)

// Succeeded reports whether the requested change took effect, or would in a dry run.
func (o Outcome) Succeeded() bool { return o == Cancelled || o == Rescheduled || o == WouldChange }

// Result is the outcome of a change for one record. If a filter matches nothing, there is one Result without a
// position.
type Result struct {
	Position delay.Position `json:"position,omitzero"`
	// Requested is the position that the caller asked for. It is set only if the record has since been copied to a new offset,
	// by a reschedule or by the scheduler (carry). Position then has the new offset.
	Requested delay.Position `json:"requested,omitzero"`
	Outcome   Outcome        `json:"outcome"`
	Detail    string         `json:"detail,omitempty"`
	Due       time.Time      `json:"due,omitzero"` // the due time before the change
	Target    string         `json:"target,omitempty"`
	NewDue    time.Time      `json:"new_due,omitzero"`
	// Written is the position of the record that was appended to make the change.
	Written delay.Position `json:"written,omitzero"`
	// Retries are the retries and snoozes that wait for a record that was already sent.
	Retries []delay.Position `json:"retries,omitempty"`
}

// Summary counts the results of a change.
type Summary struct {
	Action   Action            `json:"action"`
	DryRun   bool              `json:"dry_run"`
	Matched  int64             `json:"matched"`
	Outcomes map[Outcome]int64 `json:"outcomes"`
	// Untouched counts the matching records that have no Result, because the change stopped early
	// or Kafka deleted the records.
	Untouched  int64 `json:"untouched"`
	Complete   bool  `json:"complete"`             // every selected record was changed as requested, and none is unreadable
	Unreadable int64 `json:"unreadable,omitempty"` // see Listing.Unreadable
	Miss       *Miss `json:"miss,omitempty"`       // why a filter with a key, name or delay-id matched nothing
	// Schedules has the schedules that a cancel leaves. Apply does not set it: callers run SearchSchedules beside Apply, so
	// that the search delays no cancel.
	Schedules *Schedules `json:"schedules,omitempty"`
}

// Apply carries out a plan and calls report with each record's result, one call at a time. The summary
// is valid even with an error. If ctx ends, Apply still finishes the batches that it has begun to write.
func (s *Service) Apply(ctx context.Context, plan *Plan, report func(Result), onRead OnRead) (Summary, error) {
	c := &plan.change
	sum := Summary{Action: c.Action, DryRun: c.DryRun, Matched: plan.Matched, Outcomes: map[Outcome]int64{}, Untouched: plan.Matched, Complete: true}
	sum.Unreadable = plan.Unreadable
	var mu sync.Mutex // guards sum, tooLate and report
	var tooLate []Result
	record := func(r Result, matched bool) {
		mu.Lock()
		defer mu.Unlock()
		sum.Outcomes[r.Outcome]++
		sum.Untouched -= one(matched)
		sum.Complete = sum.Complete && r.Outcome.Succeeded()
		if r.Outcome == AlreadySent && len(tooLate) < maxTooLate {
			tooLate = append(tooLate, r)
			return
		}
		report(r)
	}
	log := s.changeLog(c).With(zap.Int64("matched", plan.Matched))
	log.Info("changing pending records")
	if len(plan.finders) == 0 {
		detail := "no pending record matches: it was sent, cancelled or never written"
		if !c.Filter.Content.IsEmpty() {
			detail = "no pending record matches"
		}
		sum.Miss = plan.Miss
		if sum.Miss != nil {
			detail = "no pending record matches. " + sum.Miss.Summary
		}
		record(Result{Outcome: NotFound, Detail: detail}, false)
	}
	err := s.apply(ctx, plan, record, onRead)
	s.addRetries(ctx, plan, tooLate)
	for i := range tooLate {
		report(tooLate[i])
	}
	missedNone := sum.Untouched == 0 && (sum.Unreadable == 0 || sum.DryRun)
	sum.Complete = sum.Complete && err == nil && missedNone
	log.Info("changed pending records", zap.Any("outcomes", sum.Outcomes), zap.Int64("untouched", sum.Untouched), zap.Bool("complete", sum.Complete))
	return sum, err
}

func (s *Service) apply(ctx context.Context, plan *Plan, record func(Result, bool), onRead OnRead) error {
	if err := s.requireWrite(ctx, plan); err != nil {
		return err
	}
	await := s.awaitStableGroup
	if plan.needsScheduler() && !plan.change.DryRun {
		await = s.awaitMembers
	}
	group, err := await(ctx, plan.change.Timeout)
	if err != nil {
		return err
	}
	var missing string
	if len(group.Members) == 0 && !plan.change.DryRun {
		missing = "no scheduler is running, and only a scheduler can change a due time: start one, and try again"
	}
	began := wall.Now()
	finders := make([]*finder, len(plan.finders))
	for i, fd := range plan.finders {
		fd.byRank = plan.change.Action != Cancel
		finders[i] = &fd
	}
	return s.withLog(func(log Log) error {
		return runAll(ctx, log, finders, s.capacity, s.parallel, onRead, func(ctx context.Context, fd *finder) error {
			c := &changer{Service: s, Change: &plan.change, p: fd.p, reader: log, listed: fd.offsets, record: record, answering: len(group.Members) > 0}
			c.owner = &owner{missing: missing, first: fd.p.set}
			c.rejections = map[int64]int{}
			c.began = began
			defer c.close()
			if c.Action == Reschedule {
				c.retention = s.retention(ctx, fd.p.topic)
			}
			return fd.run(ctx, func(w *matchSet) error { return c.change(ctx, w) })
		})
	})
}

// changeLog returns a logger with the fields that describe a change. Keys and names are masked as in a
// listing.
func (s *Service) changeLog(c *Change) *zap.Logger {
	if c.DryRun {
		return zap.NewNop()
	}
	f := &c.Filter
	fields := []zap.Field{zap.String("action", string(c.Action)), zap.String("by", c.By), zap.Bool("all", c.All)}
	if n := len(c.Positions); n > 0 {
		fields = append(fields, zap.Int("positions", n), zap.Stringers("first_positions", c.Positions[:min(n, sampleSize)]))
	}
	for name, topics := range map[string][]string{"sources": f.Sources, "targets": f.Targets} {
		if len(topics) > 0 {
			fields = append(fields, zap.Strings(name, topics))
		}
	}
	for name, t := range map[string]time.Time{"due_from": f.DueFrom, "due_before": f.DueBefore, "new_due": c.Due} {
		if !t.IsZero() {
			fields = append(fields, zap.Time(name, t))
		}
	}
	if c.Reason != "" {
		fields = append(fields, zap.String("reason", c.Reason))
	}
	if c.Limit > 0 {
		fields = append(fields, zap.Int("limit", c.Limit))
	}
	if f.ID != nil {
		fields = append(fields, zap.Stringer("delay_id", f.ID))
	}
	var r Record
	s.identify(&r, f.Key, f.Name)
	if f.NullKey {
		r.Key = nil
	}
	if f.Key != nil {
		fields = append(fields, zap.String("key", r.PrintedKey()))
	}
	if r.Name != "" {
		fields = append(fields, zap.String("name", r.PrintedName()))
	}
	fields = append(fields, s.contentFields(f.Content)...)
	return s.log.With(fields...)
}

// changer cancels or reschedules the selected records of one partition, a batch at a time.
type changer struct {
	*Service
	*Change

	p      *Partition
	reader Log
	listed []int64 // the requested offsets; nil if a filter selects the records
	record func(r Result, matched bool)
	// requested maps a record's current offset to the offset that the caller asked for, if the scheduler has copied the record.
	requested map[int64]int64

	w         *matchSet
	writer    writer // nil until the first write
	retention int64  // the topic's retention.ms; 0: unlimited or unknown
	fitted    int    // the size of the largest record with a delay-change header that Kafka has accepted
	answering bool   // a scheduler is running and has confirmed every cancel so far

	owner      *owner
	rejections map[int64]int // how often the scheduler has rejected a reschedule, by the record's original offset
	began      time.Time
}

func (c *changer) close() {
	if c.writer != nil {
		c.writer.Close()
	}
}

func (c *changer) change(ctx context.Context, w *matchSet) error {
	c.w = w
	w.expectCopies()
	todo := w.entries
	if c.listed == nil {
		w.endings = map[int64]ending{}
	} else {
		todo = c.pendingOfListed()
	}
	if c.Action == Cancel {
		return inBatches(ctx, todo, delay.MaxControlOffsets, func(batch []entry) (int, error) { return c.cancel(ctx, batch) })
	}
	return c.reschedule(ctx, todo)
}

// inBatches calls step with up to size entries at a time, until ctx ends. step returns how many it has handled.
func inBatches(ctx context.Context, todo []entry, size int, step func([]entry) (int, error)) error {
	for len(todo) > 0 {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n, err := step(todo[:min(len(todo), size)])
		if err != nil {
			return err
		}
		todo = todo[n:]
	}
	return nil
}

// pendingOfListed returns the pending records among the offsets that the caller requested. For each requested offset that is
// not pending, it reports a Result.
func (c *changer) pendingOfListed() (todo []entry) {
	now := wall.Now()
	c.requested = map[int64]int64{}
	var offsets []int64
	for _, listed := range c.listed {
		at := c.w.trail.resolve(listed)
		offsets = append(offsets, at)
		if at != listed {
			c.requested[at] = listed
		}
	}
	slices.Sort(offsets)
	for _, at := range slices.Compact(offsets) {
		st := c.statusOf(c.w, at, now)
		e := c.w.find(at)
		r := Result{Position: c.p.position(at), Requested: c.requestedAs(at), Outcome: NotFound, Detail: st.detail}
		switch {
		case st.state == StatePending, st.state == StateHeld:
			todo = append(todo, *e)
			continue
		case st.inDoubt && c.Action == Cancel && st.state != StateReplaced:
			r.Outcome = NotConfirmed
		case st.state == StateDone && !e.is(dropped|redundant):
			r.Outcome = AlreadySent
		case st.state == StateReplaced:
			r.Detail += replacementWaits
		}
		c.record(r, false)
	}
	return todo
}

func (c *changer) result(e entry, o Outcome, detail string) Result {
	return Result{
		Position: c.p.position(e.offset), Requested: c.requestedAs(e.offset), Outcome: o, Detail: detail,
		Due: safejson.Time(e.due), Target: c.w.targets[e.target],
	}
}

func (c *changer) requestedAs(at int64) delay.Position {
	if listed, carried := c.requested[at]; carried {
		return c.p.position(listed)
	}
	return delay.Position{}
}

// notDue reports whether a record is certainly not due at the given time. Unlike Service.notDue, it returns false if
// somebody has rescheduled the record since e was read, because the due time is then uncertain.
func (c *changer) notDue(e entry, at time.Time) bool {
	if now := c.w.find(e.offset); now != nil {
		e.flags |= now.flags & otherDue
	}
	return c.Service.notDue(e, at)
}

func (c *changer) report(e entry, o Outcome, detail string) { c.record(c.result(e, o, detail), true) }

// catchUp reads the partition from where the last read ended to the last stable offset, and notes which of the selected records
// have been cancelled or replaced in the meantime.
func (c *changer) catchUp(ctx context.Context) error {
	bounds, err := c.admin.Bounds(ctx, c.p.topic)
	if err != nil {
		return err
	}
	return c.follow(ctx, bounds[c.p.number].Stable)
}

// follow continues reading the partition up to the offset end, and updates the state of the records selected for the change.
func (c *changer) follow(ctx context.Context, end int64) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.Timeout, fmt.Errorf("no record within %v: a transaction may be open", c.Timeout))
	defer cancel()
	c.w.next, err = c.p.read(ctx, c.reader, c.w.next, end, func(records []delay.Record, _ int64) bool {
		for i := range records {
			c.w.apply(&records[i], c.p.effectOf(&records[i]))
		}
		return true
	})
	return err
}

// reportIfEnded returns whether the record was cancelled or replaced after it was selected. If so, it reports the outcome NotFound.
func (c *changer) reportIfEnded(e entry) bool {
	by, isEnded := c.w.endings[e.offset]
	if isEnded {
		c.report(e, NotFound, c.missedDetail(by))
	}
	return isEnded
}

// replacementWaits keeps an operator from taking a replaced record for one that is never sent.
const replacementWaits = "; the replacement is unchanged, and may still wait"

// missedDetail explains a change that had no effect, because another record had ended its record.
func (c *changer) missedDetail(by ending) string {
	if by.kind == delay.Replaces {
		return c.endedMeanwhile(by) + replacementWaits
	}
	return c.endedMeanwhile(by)
}

func (c *changer) endedMeanwhile(by ending) string {
	if by.kind == delay.Replaces {
		return fmt.Sprintf("it was replaced by %s in the meantime", c.p.position(by.offset))
	}
	return fmt.Sprintf("it was cancelled by %s in the meantime", c.p.position(by.offset))
}

// connect creates the producer ahead of the first write, so that the write does not wait for a connection.
func (c *changer) connect(ctx context.Context) (err error) {
	if c.writer == nil && !c.DryRun {
		c.writer, err = c.newWriter(ctx, c.p.topic)
	}
	return err
}

// write appends records to the partition. It waits for the acknowledgements even if ctx ends, because they
// decide the outcomes.
func (c *changer) write(ctx context.Context, records ...delay.Outgoing) []produce.Written {
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), c.Timeout, fmt.Errorf("no answer within %v", c.Timeout))
	defer cancel()
	return c.writer.write(ctx, c.p.number, records)
}

func (c *changer) control(offsets []int64) *delay.Control {
	return &delay.Control{Topic: c.p.topic, TopicID: c.p.id.String(), Partition: c.p.number, Offsets: offsets}
}

func offsetsOf(entries []entry) []int64 {
	offsets := make([]int64, len(entries))
	for i, e := range entries {
		offsets[i] = e.offset
	}
	return offsets
}
