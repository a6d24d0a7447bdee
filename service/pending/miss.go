package pending

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/notation"
)

// missTimeout limits each of the two steps that explain an empty search result: finding records in the log, and
// finding their states.
const missTimeout = 20 * time.Second

// MissReason says why a search by key, name or delay-id found no pending record.
type MissReason string

// The values of MissReason.
const (
	MissFiltered   MissReason = "filtered"    // a record with that key, name or id is pending, but another filter excludes it
	MissNotPending MissReason = "not_pending" // matching records are in the log, but none is pending
	MissNotSeen    MissReason = "not_seen"    // no such record is among the searched offsets
	MissFailed     MissReason = "failed"      // the log could not be searched
)

// Miss explains why a search by key, name or delay-id found no pending record.
type Miss struct {
	Reason  MissReason `json:"reason"`
	Summary string     `json:"summary"` // the reason and how much was searched, as text for the user
	// Records has the newest records with the key, name or delay-id. Those that are pending come first.
	Records []Seen `json:"records"`
	// Searched is how many offsets were read, from the ends of the logs backwards. Offsets is how many the source
	// topics have in total.
	Searched int64 `json:"searched"`
	Offsets  int64 `json:"offsets"`
}

// Seen is a record that has the key, name or delay-id of a search, but was left out of the result.
type Seen struct {
	Record     Record         `json:"record"`
	EndedBy    delay.Position `json:"ended_by,omitzero"`
	Detail     string         `json:"detail,omitempty"`      // explains the state
	ExcludedBy []string       `json:"excluded_by,omitempty"` // the filters that the record fails
	// Changes lists who rescheduled, released or cancelled the record. The texts of Why and Miss.Summary leave this out, because
	// untrusted callers see those texts.
	Changes []audit.Entry `json:"changes,omitempty"`
}

func (r Seen) isPending() bool {
	return r.Record.State == StatePending || r.Record.State == StateHeld || r.Record.State == StateUnknown && r.EndedBy.IsZero()
}

// Why explains the record's state, and names the filters that exclude it.
func (r Seen) Why() string {
	why := cmp.Or(r.Detail, "it is pending")
	switch {
	case len(r.ExcludedBy) > 0 && r.isPending():
		return why + ", but does not match the filter on " + strings.Join(r.ExcludedBy, " and ")
	case len(r.ExcludedBy) > 0:
		return why + "; it also does not match the filter on " + strings.Join(r.ExcludedBy, " and ")
	case r.Record.State == StatePending:
		return why + ", and was not when the search began"
	}
	return why
}

// explainMiss explains an empty search result by looking in the log for records with f's key, name or delay-id, in
// any state. It returns nil if f has none of the three. An error goes into the Miss and is not returned, because
// the search itself succeeded.
func (s *Service) explainMiss(ctx context.Context, f *Filter) *Miss {
	if f.identity() == 0 {
		return nil
	}
	m := &Miss{Records: []Seen{}}
	f.numbers = s.numberKeys(f.Key)
	h := newMissSearch(f, s.parallel)
	h.viewer = s.viewer()
	snap, err := s.snapshot(ctx, &Filter{ID: f.ID})
	if err != nil { // The operator may lack access to the other sources.
		snap, err = s.snapshot(ctx, &Filter{ID: f.ID, Sources: f.Sources})
	}
	if err == nil {
		err = s.withLog(func(log Log) error { return s.fillMiss(ctx, log, m, h, snap.partitions) })
	}
	m.summarize(h, err)
	return m
}

// fillMiss sets the records and the counts of m. After an error, m has what was found until then.
func (s *Service) fillMiss(ctx context.Context, log Log, m *Miss, h *missSearch, partitions []*Partition) error {
	searchErr := h.search(ctx, log, partitions)
	m.Searched = h.searched
	m.Offsets = h.offsets
	ctx, cancel := context.WithTimeoutCause(ctx, missTimeout, fmt.Errorf("no result within %v", missTimeout))
	defer cancel()
	for _, p := range partitions {
		seen, err := s.statesOf(ctx, log, p, h)
		if err != nil {
			return err
		}
		m.Records = append(m.Records, seen...)
	}
	m.order()
	return searchErr
}

// statesOf returns the records in partition p that the log search h found, each with its current state as Service.Show reports
// it.
func (s *Service) statesOf(ctx context.Context, log Log, p *Partition, h *missSearch) (seen []Seen, err error) {
	offsets := h.offsetsIn(p)
	if len(offsets) == 0 {
		return nil, nil
	}
	s.loader.Load(ctx, []*Partition{p})
	finders := []*finder{{p: p, filter: &Filter{}, offsets: offsets, from: max(offsets[0], p.bounds.Start)}}
	err = runAll(ctx, log, finders, s.capacity, 1, nil, func(ctx context.Context, fd *finder) error {
		return fd.run(ctx, func(w *matchSet) error {
			listed := map[int64]bool{}
			for _, at := range offsets {
				at = w.trail.resolve(at)
				// Skip a copy that the scheduler rejected: its state is not that of the original record.
				if e := w.find(at); e == nil || e.is(redundant) || listed[at] {
					continue
				}
				listed[at] = true
				d, err := s.detail(ctx, log, w, at)
				if err != nil {
					return err
				}
				excludedBy := h.excluding(p, &d.Record)
				otherContent, err := h.filter.excludesByContent(ctx, log, p, at)
				if err != nil {
					return err
				}
				if otherContent {
					excludedBy = append(excludedBy, "content")
				}
				seen = append(seen, Seen{Record: d.Record, EndedBy: d.EndedBy, Detail: d.Detail, Changes: d.Changes, ExcludedBy: excludedBy})
			}
			return nil
		})
	})
	return seen, err
}

// order sorts m.Records: pending records first, cancels last, and otherwise newest first. It drops a cancel that is already
// shown as the EndedBy of another record.
func (m *Miss) order() {
	named := map[delay.Position]bool{}
	for i := range m.Records {
		named[m.Records[i].EndedBy] = true
	}
	isCommand := func(r *Seen) bool { return r.Record.State == StateCancel || r.Record.State == StateControl }
	m.Records = slices.DeleteFunc(m.Records, func(r Seen) bool { return isCommand(&r) && named[r.Record.Position] })
	slices.SortFunc(m.Records, func(a, b Seen) int {
		return cmp.Or(cmp.Compare(one(b.isPending()), one(a.isPending())), cmp.Compare(one(isCommand(&a)), one(isCommand(&b))),
			b.Record.Timestamp.Compare(a.Record.Timestamp), cmp.Compare(b.Record.Position.Offset, a.Record.Position.Offset))
	})
}

func (m *Miss) summarize(h *missSearch, err error) {
	f := h.filter
	var sentences []string
	add := func(format string, args ...any) { sentences = append(sentences, fmt.Sprintf(format, args...)) }
	switch {
	case len(m.Records) > 0:
		first := &m.Records[0]
		m.Reason = MissNotPending
		if first.isPending() {
			m.Reason = MissFiltered
		}
		add("%s has this %s: %s.", first.Record.Position, strings.Join(h.best.names(), " and "), first.Why())
	case err != nil:
		m.Reason = MissFailed
		add("A record with this %s may have been sent or cancelled.", strings.Join(f.identity().names(), " and "))
	case h.deleted:
		m.Reason = MissNotSeen
		add("Kafka has deleted %s, so the outcome of that record is not known.", f.ID.First)
	default:
		m.Reason = MissNotSeen
		add("No record with this %s was seen.", strings.Join(f.identity().names(), " or "))
		if hint := cmp.Or(notation.HexHint(f.Key), notation.HexHint(f.Name)); hint != "" {
			add("%s", hint)
		}
	}
	if hint := f.numbers.hint(); hint != "" {
		add("%s", hint)
	}
	switch {
	case err != nil:
		add("The search of the log stopped early: %v.", err)
	case m.Searched == m.Offsets:
		add("Searched all %d offsets that Kafka still has.", m.Offsets)
	case m.Searched > 0:
		add("Searched the newest %d of %d offsets.", m.Searched, m.Offsets)
	case len(m.Records) == 0:
		add("The records are too large to search.")
	}
	m.Summary = strings.Join(sentences, " ")
}
