package pending

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cluster/preflight"
)

const (
	// DefaultTimeout is the default of Change.Timeout. It is longer than a leader election or several commit intervals.
	DefaultTimeout = 30 * time.Second
	// MaxPositions is the most positions in one change. A filter has no limit.
	MaxPositions = 100_000
	sampleSize   = 10
	// pastAllowance is how far a new due time may be in the past. A delay of 0 has passed when it is validated.
	pastAllowance = 3 * time.Second
)

// ErrUnknownState means that a change was refused, because the progress topic cannot be read to tell whether a
// selected record was sent.
var ErrUnknownState = errors.New("nothing was changed, because a selected record may have been sent")

// Action is a kind of change.
type Action string

// The actions.
const (
	Cancel     Action = "cancel"
	Reschedule Action = "reschedule"
	Release    Action = "release" // reschedule to now
)

// Change is a request to cancel, reschedule or release records. It selects them by exactly one of Positions,
// Filter and All.
type Change struct {
	Action    Action
	Positions []delay.Position
	Filter    Filter
	All       bool
	// Limit, if positive, selects only the first Limit matches, in a listing's order. It cannot be combined with Positions.
	Limit  int
	Due    time.Time // the new due time, for Reschedule
	DryRun bool      // write nothing
	// Timeout limits each write, and each wait for the scheduler. Default: DefaultTimeout.
	Timeout time.Duration
	// By and Reason are the operator's name and reason. They are logged, and written into the records that make the change.
	By, Reason string
	// Confirmed, if not nil, limits the change to the records that an earlier Plan counted and showed to the operator.
	Confirmed *Extent
	// Search, if not nil, is the filter that found Positions. It selects no record, and is only used to name schedules.
	Search *Filter
}

func (c *Change) validate(now time.Time) error {
	switch ways := one(len(c.Positions) > 0) + one(!c.Filter.IsEmpty()) + one(c.All); {
	case !slices.Contains([]Action{Cancel, Reschedule, Release}, c.Action):
		return invalidf("the action %.40q is unknown: use cancel, reschedule or release", c.Action)
	case ways == 0:
		return invalidf("no record is selected: give positions, a name or another filter, or ask for all records explicitly")
	case ways > 1:
		return invalidf("positions, a filter and all records exclude each other: use one")
	case len(c.Positions) > MaxPositions:
		return invalidf("%d positions are more than %d: use a filter", len(c.Positions), MaxPositions)
	case c.Limit < 0 || c.Limit > MaxLimit:
		return invalidf("the limit is %d, must be 1 to %d, or 0 for all matches", c.Limit, MaxLimit)
	case c.Limit > 0 && len(c.Positions) > 0:
		return invalidf("positions and a limit exclude each other: give fewer positions")
	case c.Timeout < 0:
		return invalidf("the timeout is %v, must be positive", c.Timeout)
	case (c.Action == Reschedule) == c.Due.IsZero():
		return invalidf("reschedule needs a due time, and only reschedule takes one")
	case c.Action == Reschedule && c.Due.Before(now.Add(-pastAllowance)):
		return invalidf("the due time %s is in the past: use release to send records now", utc(c.Due))
	}
	if err := audit.Check(c.By, c.Reason); err != nil {
		return invalidf("%v", err)
	}
	return c.Filter.validate()
}

// Plan is the set of records that a change applies to. Records written later are never part of it.
type Plan struct {
	Matched int64    `json:"matched"` // the number of pending records that the change selects
	Unnamed int64    `json:"unnamed"` // how many of the matched records have no delay-name
	Sample  []Record `json:"sample"`  // the matched records that are due first
	Basis   Basis    `json:"basis"`
	// BeyondLimit counts the further matches that Change.Limit leaves out.
	BeyondLimit int64 `json:"beyond_limit,omitempty"`
	Unreadable  int64 `json:"unreadable,omitempty"` // see Listing.Unreadable
	Miss        *Miss `json:"miss,omitempty"`       // why a filter with a key, a name or a delay-id matched nothing
	// Rescheduled counts the records that still wait and are left out, because they got another due time after Change.Confirmed
	// was previewed. It is set only if a filter has fewer matches than were confirmed.
	Rescheduled int64 `json:"-"`
	// Retries are the retries and snoozes that wait for records of Change.Positions that were sent. It is set only in a
	// preview without a match.
	Retries []delay.Position `json:"-"`
	// Schedules is like Summary.Schedules, for a preview.
	Schedules *Schedules `json:"-"`

	last      *rank         // the sort key of the last selected record; nil unless Change.Limit leaves matches out
	expiring  int64         // how many of the matched records expire before their new due time
	tooFar    int64         // how many of the others would be due beyond their max_delay
	maxDelay  time.Duration // the lowest of those
	unchecked int64         // how many are postponed although their scheduler may have another max_delay
	change    Change
	unlisted  unlistedCheck
	finders   []finder // lets Apply find the same records again

	sent     []delay.Position // the first records of Change.Positions that were sent
	starting []*Partition     // those whose first commit is needed, and expected from a running scheduler
}

// Changeable returns how many of the matches allow the new due time. Basis.Notes says why the others do not.
func (p *Plan) Changeable() int64 { return p.Matched - p.expiring - p.tooFar }

// needsScheduler reports whether the change can be made only while a scheduler runs.
func (p *Plan) needsScheduler() bool { return p.change.Action != Cancel && p.Matched > 0 }

// Plan counts the records that a change applies to. It writes nothing. A cancel just after a group's start waits for its first commits.
func (s *Service) Plan(ctx context.Context, c Change, onRead OnRead) (*Plan, error) {
	if err := c.validate(wall.Now()); err != nil {
		return nil, err
	}
	c.Timeout = cmp.Or(c.Timeout, DefaultTimeout)
	plan, err := s.newPlan(ctx, c, onRead)
	if err != nil || len(plan.starting) == 0 || c.DryRun {
		return plan, err
	}
	s.awaitFirstCommits(ctx, &c, plan.starting)
	return s.newPlan(ctx, c, onRead)
}

func (s *Service) newPlan(ctx context.Context, c Change, onRead OnRead) (*Plan, error) {
	plan := &Plan{change: c}
	snap, finders, err := s.selection(ctx, &plan.change)
	if err != nil {
		return nil, err
	}
	plan.unlisted = snap.unlisted
	if c.Confirmed != nil {
		finders = c.Confirmed.narrow(finders, &c)
	}
	group, err := s.awaitStableGroup(ctx, c.Timeout)
	if err != nil {
		return nil, err
	}
	if c.Action != Cancel {
		for _, fd := range finders {
			fd.p.newDue = cmp.Or(c.Due, wall.Now()).UnixMilli()
		}
	}
	first := newSoonest(max(sampleSize, c.Limit))
	err = s.withLog(func(log Log) error {
		var mu sync.Mutex // guards plan
		err := runAll(ctx, log, finders, s.capacity, s.parallel, onRead, func(ctx context.Context, fd *finder) error {
			again := finder{viewer: fd.viewer, p: fd.p, filter: fd.filter, from: -1, offsets: fd.offsets, wants: fd.wants, ranks: fd.ranks}
			again.content.next = math.MaxInt64 // The plan counts the candidates, so that their limit cannot stop Apply halfway.
			if fd.offsets != nil {
				again.from = fd.from
			}
			err := fd.run(ctx, func(w *matchSet) error {
				if slices.ContainsFunc(w.entries, func(e entry) bool { return e.is(unknown) }) {
					return fmt.Errorf("%w: %s: %w", ErrUnknownState, w.p, w.p.unreadable)
				}
				if again.from < 0 && len(w.entries) > 0 {
					again.from = w.entries[0].offset
				}
				if !w.p.foreign {
					first.add(w)
					mu.Lock()
					defer mu.Unlock()
					plan.count(w)
					if len(group.Members) > 0 && s.needsFirstCommit(&c, w) {
						plan.starting = append(plan.starting, w.p)
					}
				}
				return nil
			})
			if again.from >= 0 {
				mu.Lock()
				defer mu.Unlock()
				plan.finders = append(plan.finders, again)
			}
			return err
		})
		if err != nil {
			return err
		}
		if c.Confirmed != nil && plan.Matched > c.Confirmed.Matched { // More can match if the group's offsets were reset, for example.
			return invalidf("%d records match, but only %d were confirmed: preview the change again", plan.Matched, c.Confirmed.Matched)
		}
		if c.Confirmed != nil && plan.Matched < c.Confirmed.Matched && len(c.Positions) == 0 {
			if plan.Rescheduled, err = s.countRescheduled(ctx, log, c.Confirmed, finders); err != nil {
				return err
			}
		}
		if c.Limit > 0 && plan.Matched > int64(c.Limit) {
			plan.limitTo(first.matches[:c.Limit])
		}
		plan.Sample, err = s.records(ctx, log, first.matches[:min(plan.Matched, sampleSize)], true)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(plan.finders) == 0 && c.Confirmed == nil {
		plan.Miss = s.explainMiss(ctx, &plan.change.Filter) // Only this copy has been compiled.
	}
	if plan.Matched == 0 && c.Confirmed == nil {
		retries, _ := s.retriesOf(ctx, plan.finders, plan.sent) // A preview never says that no retry waits.
		plan.Retries = slices.Concat(slices.Collect(maps.Values(retries))...)
	}
	plan.Basis = snap.describe()
	plan.Unreadable, _ = snap.unreadable()
	plan.Basis.Notes = append(plan.Basis.Notes, plan.warnings(len(group.Members))...)
	return plan, nil
}

func (p *Plan) warnings(members int) (notes []string) {
	if p.needsScheduler() && members == 0 {
		notes = append(notes, fmt.Sprintf("no scheduler is running: the change waits up to %v for one, and is refused without it", p.change.Timeout))
	}
	if p.expiring > 0 {
		notes = append(notes, fmt.Sprintf(
			"%d of the %d matches would be due after their deadline, and will be refused: scheduler pending show gives a record's deadline", p.expiring, p.Matched))
	}
	if p.tooFar > 0 {
		notes = append(notes, fmt.Sprintf("%d of the %d matches will be refused, because %s", p.tooFar, p.Matched, beyondMaxDelay(p.maxDelay)))
	}
	if p.unchecked > 0 {
		notes = append(notes, maxDelayNote(p.unchecked, p.Matched))
	}
	return notes
}

func (s *Service) selection(ctx context.Context, c *Change) (*snapshot, []*finder, error) {
	if len(c.Positions) > 0 {
		return s.locate(ctx, c.Positions)
	}
	snap, err := s.snapshot(ctx, &c.Filter)
	if err != nil {
		return nil, nil, err
	}
	s.loader.Load(ctx, snap.partitions)
	return snap, snap.finders(&c.Filter), nil
}

func (p *Plan) count(w *matchSet) {
	for _, e := range w.entries {
		if !e.is(notPending) {
			p.add(w.p, e)
		} else if e.flags&notPending == done && len(p.sent) < maxTooLate {
			p.sent = append(p.sent, w.p.position(e.offset))
		}
	}
}

func (p *Plan) add(in *Partition, e entry) {
	p.Matched++
	p.Unnamed += one(!e.is(named))
	switch {
	case e.is(expiresFirst):
		p.expiring++
	case e.is(held | refused | otherRules), !p.change.postpones(e.due):
	case e.is(tooFar):
		p.tooFar++
		p.maxDelay = min(cmp.Or(p.maxDelay, math.MaxInt64), in.source.Rules.MaxDelay)
	default:
		p.unchecked += one(in.hasOtherRefusals(in.set))
	}
}

// limitTo reduces the plan to its first matches. It stores the sort key of the last of them rather than their number. Otherwise,
// if a selected record were sent before Apply, the next match would take its place without having been previewed.
func (p *Plan) limitTo(first []match) {
	last := first[len(first)-1].rank()
	partitions := map[*Partition]bool{}
	p.last = &last
	p.BeyondLimit = p.Matched - int64(len(first))
	p.Matched = 0
	p.Unnamed = 0
	p.expiring = 0
	p.tooFar = 0
	p.maxDelay = 0
	p.unchecked = 0
	for _, m := range first {
		partitions[m.p] = true
		p.add(m.p, m.entry)
	}
	p.finders = slices.DeleteFunc(p.finders, func(fd finder) bool { return !partitions[fd.p] })
	for i := range p.finders {
		p.finders[i].ranks.last = p.last
	}
}

// awaitStableGroup waits up to timeout for a rebalance to end, and describes the group's members.
func (s *Service) awaitStableGroup(ctx context.Context, timeout time.Duration) (preflight.Group, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.stableGroup(ctx)
}
