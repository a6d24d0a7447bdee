package retry

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// Rules are the thresholds at which a Breaker opens for a target.
type Rules struct {
	// Share is the fraction of a target's retries that must fail to open the breaker: above 0 and at most 1.
	Share float64
	// Samples is the fewest failed retries that can open the breaker.
	Samples int
	// Window is how long the breaker waits for a sent retry to fail. A retry that is not back in the retry
	// topic by then counts as a success.
	Window time.Duration
}

// maxTargets limits the targets that a Breaker tracks, since producers choose their names. Retries to
// further targets are not restricted.
const maxTargets = 1000

// Breaker is the circuit breaker of a retry source. It opens for a target when most retries to that target
// fail again. An open breaker allows only a few retries, which test whether the target has recovered and do
// not count against a record's retry limit. The scheduler calls Take before it sends.
//
// A Breaker is safe for concurrent use. Callers pass times from a monotonic clock that keeps running while
// the machine is suspended.
type Breaker struct {
	rules Rules

	mu      sync.Mutex // guards the fields below
	targets map[string]*breakerState
	swept   time.Duration // when idle targets were last removed from the map
}

// NewBreaker validates the rules and returns a breaker that is closed for all targets.
func NewBreaker(r Rules) (*Breaker, error) {
	var errs []error
	if !(r.Share > 0 && r.Share <= 1) { // the negation catches NaN
		errs = append(errs, fmt.Errorf("share %v is not above 0 and at most 1", r.Share))
	}
	if r.Samples < 1 {
		errs = append(errs, fmt.Errorf("samples %d is below 1", r.Samples))
	}
	if r.Window <= 0 {
		errs = append(errs, fmt.Errorf("window %s is not above 0", r.Window))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("check the rules of the outage guard: %w", err)
	}
	return &Breaker{rules: r, targets: map[string]*breakerState{}}, nil
}

// Take returns how many of n retries may be sent to a target now, and counts them as sent. If the
// breaker is open, it allows only a few, to test whether the target has recovered.
func (g *Breaker) Take(target string, n int, now time.Duration) (may int, open bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	o := g.target(target, now)
	if o == nil {
		return n, false
	}
	n = o.take(&g.rules, n, now)
	return n, o.open
}

// GiveBack undoes Take for n retries that were not sent.
func (g *Breaker) GiveBack(target string, n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if o := g.targets[target]; o != nil {
		o.giveBack(n)
	}
}

// Failed tells the breaker that a retry to a target has failed again. The argument ago is the time since that
// failure. Pass trial=true if the retry was sent while the target's breaker was open, in this or another process.
func (g *Breaker) Failed(target string, trial bool, ago, now time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if o := g.target(target, now); o != nil {
		o.fail(&g.rules, trial, ago, now)
	}
}

// Snoozed tells the breaker that the consumer has snoozed a retry that Take counted. That says nothing about the target's
// health, so the retry counts as not sent. The argument age is the time since the retry was due. The others are as for Failed.
func (g *Breaker) Snoozed(target string, trial bool, age, ago, now time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if o := g.targets[target]; o != nil && ago < g.rules.Window {
		o.snooze(&g.rules, trial, age, now)
	}
}

// target returns a topic's breaker state, creating it if needed. It returns nil if too many topics are tracked.
func (g *Breaker) target(name string, now time.Duration) *breakerState {
	if o := g.targets[name]; o != nil {
		return o
	}
	if len(g.targets) >= maxTargets {
		if now-g.swept < time.Second {
			return nil // Look for idle targets at most once a second, or a flood of new names would exhaust the CPU.
		}
		g.swept = now
		for name, o := range g.targets {
			o.update(&g.rules, now)
			if o.idle() {
				delete(g.targets, name)
			}
		}
		if len(g.targets) >= maxTargets {
			return nil
		}
	}
	o := &breakerState{decayed: now, since: now, asked: now}
	g.targets[name] = o
	return o
}

// Outage describes a target whose circuit breaker is open.
type Outage struct {
	Target string
	Since  time.Duration // when the breaker opened, on the clock that callers pass as now
	Share  float64       // the fraction of recent retries that failed again
}

// Outages lists the targets whose breaker is open, sorted by name.
func (g *Breaker) Outages(now time.Duration) []Outage {
	g.mu.Lock()
	defer g.mu.Unlock()
	var out []Outage
	for name, o := range g.targets {
		o.update(&g.rules, now)
		if o.open {
			out = append(out, Outage{Target: name, Since: o.since, Share: o.share()})
		}
	}
	slices.SortFunc(out, func(a, b Outage) int { return cmp.Compare(a.Target, b.Target) })
	return out
}

const (
	// trials is how many retries an open breaker lets through at a time, to test whether the target has
	// recovered. A single retry would not do: it might be a record that always fails.
	trials = 5
	// maxTrialGap is the longest that an open breaker waits between tests of its target, as a multiple of
	// Rules.Window. The wait starts at one Window and doubles.
	maxTrialGap = 5
	// inheritedTrials keeps a circuit breaker open when a partition moves to another process. The new owner opens its breaker
	// once this many test retries of the previous owner have failed. One would not do: it might be a record that always fails.
	inheritedTrials = 3
	// stale is a time, as a multiple of Rules.Window. A failed test retry older than this is ignored, and an
	// open breaker closes if it is unused, or gets snoozes and no failure, for this long.
	stale = 10
)

// breakerState is the circuit breaker of one target. It reads no clock: callers pass the current time.
type breakerState struct {
	// sent and failed count recent retries. Both decay exponentially at the same rate, so failed/sent estimates
	// the failure rate even though each failure is seen some time after its send.
	sent, failed float64
	decayed      time.Duration // when the counts sent and failed were last reduced for their age

	open  bool
	since time.Duration // when the breaker opened, or when the target was first seen
	asked time.Duration // when a caller last asked to send retries to the target
	// failedAt is when a retry last failed, or when the breaker opened.
	failedAt time.Duration

	// An open breaker tests its target with a few retries at a time. In the current test, the field tried
	// counts the retries sent and the field lost counts those that failed.
	tried, lost int
	triedAt     time.Duration // when the last test retry was sent
	gap         int           // the wait between rounds of test retries, as a multiple of Rules.Window
	next        time.Duration // when the next round of test retries may begin
	found       int           // failures of test retries that the partition's previous owner sent; see inheritedTrials
}

// take returns how many of n retries may be sent now, and counts them as sent.
func (o *breakerState) take(r *Rules, n int, now time.Duration) int {
	o.update(r, now)
	if n > 0 {
		o.asked = now
	}
	if o.open {
		if now < o.next {
			return 0
		}
		n = max(min(n, trials-o.tried), 0)
		if n > 0 {
			o.tried += n
			o.triedAt = now
		}
	}
	o.sent += float64(n)
	return n
}

func (o *breakerState) giveBack(n int) {
	o.sent = max(o.sent-float64(n), 0)
	o.tried = max(o.tried-n, 0)
}

// snooze takes back the send of a retry that was snoozed, at the weight that is left of it after age. A retry that was sent late
// is younger than its age says, so no age counts as more than one Rules.Window.
func (o *breakerState) snooze(r *Rules, trial bool, age, now time.Duration) {
	o.update(r, now)
	o.sent = max(o.sent-r.weight(min(age, r.Window)), 0)
	if trial {
		o.tried = max(o.tried-1, 0)
	}
	// Snoozed trials never end a test, so without a time limit they would keep the breaker open for ever.
	if o.open && now-o.failedAt >= stale*r.Window {
		o.reset(r, now)
	}
	o.tripIfFailing(r, now)
}

// weight is the part of a count that is left after age.
func (r *Rules) weight(age time.Duration) float64 {
	return math.Exp(-float64(age) / float64(2*r.Window))
}

// fail counts a retry that has failed, and opens the breaker if too many have. The argument ago is the time since the failure.
// For a target that is new to this process, fail also opens the breaker if another process had it open (see inheritedTrials).
func (o *breakerState) fail(r *Rules, trial bool, ago, now time.Duration) {
	o.update(r, now)
	if trial && !o.open && ago < stale*r.Window && now-o.since < r.Window {
		o.found++
		if o.found >= inheritedTrials {
			o.trip(now)
			return
		}
	}
	if ago >= r.Window {
		return
	}
	o.failed++
	o.lost++
	o.failedAt = now
	o.tripIfFailing(r, now)
}

func (o *breakerState) tripIfFailing(r *Rules, now time.Duration) {
	if !o.open && o.failed >= float64(r.Samples) && o.failed >= r.Share*o.sent {
		o.trip(now)
	}
}

func (o *breakerState) trip(now time.Duration) {
	o.open = true
	o.since = now
	o.failedAt = now
	o.asked = now
	o.next = now
	o.tried = 0
	o.lost = 0
	o.gap = 0
}

// reset closes the breaker and clears its counts. It moves o.since back by one Rules.Window, so that the target does not look new
// to this process. A new target's breaker opens after only a few failed test retries (see inheritedTrials).
func (o *breakerState) reset(r *Rules, now time.Duration) {
	*o = breakerState{decayed: now, since: now - r.Window, asked: now}
}

// update decays the counts of sent and failed retries. If the breaker is open, update also checks the latest test retries,
// one Rules.Window after the last was sent. It closes the breaker if few enough have failed, or else schedules another test.
func (o *breakerState) update(r *Rules, now time.Duration) {
	// Reduce the counts of sent and failed retries for their age. A failure is counted later than its send, so it is reduced less.
	// That overstates the failure rate: usually by a few percent, and by two thirds if a retry takes a whole Rules.Window to fail.
	if d := now - o.decayed; d > r.Window/64 {
		f := r.weight(d)
		o.sent *= f
		o.failed *= f
		o.decayed = now
	}
	switch {
	case !o.open:
	case now-o.asked >= stale*r.Window: // no retries are waiting for the target
		o.reset(r, now)
	case o.tried > 0 && now-o.triedAt >= r.Window:
		if float64(o.lost) < r.Share*float64(o.tried) {
			o.reset(r, now)
			return
		}
		o.tried = 0
		o.lost = 0
		o.gap = min(max(2*o.gap, 1), maxTrialGap)
		o.next = o.triedAt + time.Duration(o.gap)*r.Window
	}
}

// idle reports whether the state can be dropped without losing information.
func (o *breakerState) idle() bool { return !o.open && o.sent < 1 && o.failed < 1 }

func (o *breakerState) share() float64 {
	if o.failed >= o.sent {
		return min(o.failed, 1)
	}
	return o.failed / o.sent
}
