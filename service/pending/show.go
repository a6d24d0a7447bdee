package pending

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/recordview"
)

// appendMargin is how long before a record's due time its cancel must be appended, for the cancel to be
// certain to win. It allows for replication, and for a scheduler whose clock is ahead of the broker's.
const appendMargin = 5 * time.Second

// ErrNoRecord means that there is no committed record at the requested position.
var ErrNoRecord = errors.New("there is no record")

// Detail is one record with its state and its masked content.
type Detail struct {
	Record

	// EndedBy is the first later record that cancels or replaces this one.
	EndedBy delay.Position `json:"ended_by,omitzero"`
	Detail  string         `json:"detail,omitempty"` // explains the state
	// Changes lists, oldest first, who last rescheduled or released the record, and who cancelled it.
	Changes []audit.Entry `json:"changes,omitempty"`
	Content *Content      `json:"content,omitempty"`
	Basis   Basis         `json:"basis"`
}

// Content is a record as the DLQ commands show it, with dead_letters.mask applied.
type Content struct {
	Key     recordview.Shown   `json:"key"`
	Value   recordview.Shown   `json:"value"`
	Headers []recordview.Shown `json:"headers"`
}

// Show returns the record at a position, in any state. If the record was carried or rescheduled,
// Show returns the latest copy.
func (s *Service) Show(ctx context.Context, at delay.Position, onRead OnRead) (*Detail, error) {
	snap, finders, err := s.locate(ctx, []delay.Position{at})
	if err != nil {
		return nil, err
	}
	var d *Detail
	err = s.withLog(func(log Log) error {
		return runAll(ctx, log, finders, s.capacity, s.parallel, onRead, func(ctx context.Context, fd *finder) error {
			return fd.run(ctx, func(w *matchSet) (err error) {
				d, err = s.detail(ctx, log, w, w.trail.resolve(at.Offset))
				return err
			})
		})
	})
	if err != nil {
		return nil, err
	}
	for i, change := range d.Changes {
		d.Changes[i] = s.maskedChange(change)
	}
	d.Basis = snap.describe()
	return d, nil
}

// ShowID is like Show, but finds the record by its delay-id.
func (s *Service) ShowID(ctx context.Context, id *ID, onRead OnRead) (*Detail, error) {
	d, err := s.Show(ctx, id.First, onRead)
	if err == nil && d.DelayID == id.String() {
		return d, nil
	}
	if err != nil && !errors.Is(err, ErrNoRecord) {
		return nil, err
	}
	// Search the whole partition: in a mirrored topic, the delay-id has the offset from the original cluster.
	l, listErr := s.List(ctx, Query{Filter: Filter{ID: id}, Limit: 1}, onRead)
	switch {
	case listErr != nil:
		return nil, listErr
	case len(l.Records) > 0:
		return s.Show(ctx, l.Records[0].Position, onRead)
	case err != nil || d.State == StateDeleted:
		return d, err
	}
	return nil, fmt.Errorf("%w with the delay-id %s: %s is another record", ErrNoRecord, id, id.First)
}

func (s *Service) detail(ctx context.Context, log Log, w *matchSet, at int64) (*Detail, error) {
	p := w.p
	status := s.statusOf(w, at, wall.Now())
	if status.state == "" {
		return nil, fmt.Errorf("%w at %s: %s", ErrNoRecord, p.position(at), status.detail)
	}
	d := &Detail{Record: Record{Position: p.position(at), State: StateDeleted}, Detail: deletedDetail}
	if status.state == StateDeleted {
		return d, nil
	}
	err := p.fetch(ctx, log, []int64{at}, func(rec *delay.Record) bool {
		d.Record = s.describe(ctx, w.match(*w.find(at)), p.newParser(), rec)
		s.addLastError(ctx, &d.Record, rec)
		d.State = status.state
		d.EndedBy = status.endedBy
		d.Detail = status.detail
		d.Content = &Content{}
		if delay.IsVerdictRequest(rec) {
			d.Detail = "carry, a reschedule or a release wrote it to ask the scheduler for a commit; it is never forwarded"
		}
		if delay.Confirmed(rec, p.id.String()) != nil {
			d.Detail = "it says that the offsets in its value were cancelled in time, and is never forwarded"
		}
		d.Content.Key, d.Content.Value, d.Content.Headers = s.viewer().Show(ctx, rec)
		d.Changes = audit.Of(rec.Headers)
		return false
	})
	if err != nil {
		return nil, err
	}
	return d, d.addEnding(ctx, log, p)
}

func (s *Service) locate(ctx context.Context, positions []delay.Position) (*snapshot, []*finder, error) {
	wanted := map[delay.Position][]int64{}
	topics := map[string]bool{}
	for _, at := range positions {
		if !delay.ValidTopic(at.Topic) || at.Partition < 0 || at.Offset < 0 {
			return nil, nil, invalidf("%q: %v", at, delay.ErrPosition)
		}
		partition := delay.Position{Topic: at.Topic, Partition: at.Partition}
		wanted[partition] = append(wanted[partition], at.Offset)
		topics[at.Topic] = true
	}
	snap, err := s.snapshot(ctx, &Filter{Sources: slices.Sorted(maps.Keys(topics))})
	if err != nil {
		return nil, nil, err
	}
	snap.partitions = slices.DeleteFunc(snap.partitions, func(p *Partition) bool { return wanted[p.position(0)] == nil })
	s.loader.Load(ctx, snap.partitions)
	finders := snap.finders(&Filter{})
	for _, fd := range finders {
		fd.offsets = slices.Compact(slices.Sorted(slices.Values(wanted[fd.p.position(0)])))
		fd.from = max(fd.offsets[0], fd.p.bounds.Start)
		delete(wanted, fd.p.position(0))
	}
	for at := range wanted {
		return nil, nil, invalidf("topic %s has no partition %d", at.Topic, at.Partition)
	}
	return snap, finders, nil
}

const deletedDetail = "Kafka has deleted the record, so its outcome is not known"

type status struct {
	state   State // empty: there is no record
	endedBy delay.Position
	detail  string
	inDoubt bool // the record was cancelled or replaced, but may have been sent or still be sent
	// heldBefore is true if the record was cancelled or replaced in a hold. It is not sent again, but may have been before.
	heldBefore bool
}

// statusOf returns the state of the record at an offset. w must have been set to keep cancelled and replaced records
// (w.endings is not nil).
func (s *Service) statusOf(w *matchSet, at int64, now time.Time) status {
	p := w.p
	e := w.find(at)
	switch {
	case at < p.bounds.Start:
		return status{state: StateDeleted, detail: deletedDetail}
	case at >= p.bounds.End:
		return status{detail: fmt.Sprintf("the log ends before offset %d", p.bounds.End)}
	case at >= p.end:
		return status{detail: "the offset is in or behind an open transaction"}
	case e == nil:
		return status{detail: "the offset is a transaction marker, or its record was aborted or compacted"}
	case p.foreign:
		return status{state: StateIgnored, detail: p.note}
	case e.is(isCancel):
		return status{state: StateCancel, detail: "it cancels the pending record with its name, and is never forwarded"}
	case e.is(isControl):
		return status{state: StateControl, detail: "it cancels the offsets in its value, and is never forwarded"}
	case e.is(dropped):
		return status{state: StateDone, detail: "it was held, and dropped with scheduler offsets accept"}
	case e.is(redundant):
		return status{state: StateDone, detail: "it is a copy that is never sent, because its record had already been sent, cancelled or carried"}
	case e.is(ended):
		return s.statusOfEnded(p, *e, w.endings[at], now)
	case e.is(done):
		return status{state: StateDone, detail: "it was delivered or dead-lettered"}
	case e.is(unknown):
		return status{state: StateUnknown, detail: "it is pending or was sent: " + p.unreadable.Error()}
	case e.is(held):
		return status{state: StateHeld, detail: "it may have been delivered before: send or drop it with scheduler offsets accept"}
	}
	return status{state: StatePending}
}

// statusOfEnded returns the state of a record that a later record cancels or replaces. The record may have been sent
// before the cancel arrived. The commit seldom tells, because it marks both cancelled and sent records as completed.
func (s *Service) statusOfEnded(p *Partition, e entry, by ending, now time.Time) status {
	st := status{state: StateCancelled, endedBy: p.position(by.offset)}
	if by.kind == delay.Replaces {
		st.state = StateReplaced
	}
	st.detail = fmt.Sprintf("it was %s by %s", st.state, st.endedBy)
	// unread is true if the scheduler may still send the record without having read its cancel. That
	// cannot happen to a named record, because the scheduler reads to the log end before it sends one.
	unread := !e.is(named|held) && !covers(p.set, by.offset)
	switch {
	case unread && !e.is(done) && (!e.is(unknown) || s.notDue(e, now)):
		st.inDoubt = true
		st.detail += ", which no commit confirms yet: it is still sent if it is due before a scheduler reads that record"
	case s.notDue(e, now), e.is(confirmed), by.provesItself(e):
	case e.is(held):
		st.heldBefore = true
		st.detail += ", but it was held, so it may have been delivered before"
	case e.is(unsent):
	case p.receiptSaysCancelled(by):
	case e.is(unknown):
		st.detail = fmt.Sprintf("either %s, or it was sent: %v", st.detail, p.unreadable)
		st.state = StateUnknown
		st.inDoubt = true
	case !e.is(done):
		st.inDoubt = true
		st.detail += ", unless it was sent between the last commit and the reading of that record"
	default:
		clock := "producer's"
		if by.appendTime {
			clock = "broker's"
		}
		st.detail = fmt.Sprintf("it is no longer pending: either %s, which has the %s timestamp %s, or it was sent before that record was read",
			st.detail, clock, utc(safejson.Time(by.timestamp)))
		st.state = StateUnknown
		st.inDoubt = true
	}
	return st
}

// provesItself reports whether the timestamp of a cancel or replacement proves that e was never sent. That needs a name: after an
// outage, a scheduler may send an unnamed record before it reads the cancel.
func (by ending) provesItself(e entry) bool {
	byBroker := by.appendTime || wall.Offset() > 0 // The test clock's broker stamps all sources, and calls that CreateTime.
	return byBroker && e.is(named) && !e.is(mayEndEarly) && by.timestamp < e.due-appendMargin.Milliseconds()
}

func (p *Partition) receiptSaysCancelled(by ending) bool {
	if p.set == nil {
		return false
	}
	r, found := p.set.Receipt(by.offset)
	return found && r.Outcome(by.index) == offset.Cancelled
}

// covers reports whether the scheduler had applied the control record at the given offset when it committed set.
func covers(set *offset.Set, control int64) bool {
	return set != nil && max(set.Floor, set.Offset) > control
}
