package targets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/state"
)

// recheckAfter is how often a dead-letter replay checks whether the state topic has been created, which the first
// pause does. It is shorter than pollInterval, because a pause does not wait for replays to confirm it: a replay
// keeps sending until it notices.
const recheckAfter = 100 * time.Millisecond

// loadTimeout is how long a replay waits for the state topic to be loaded.
const loadTimeout = time.Minute

// starvedAfter is how long a replay may get no share of a rate limit before it warns about the members that do not
// share theirs.
const starvedAfter = 5 * time.Second

// Rules is a snapshot of the pauses and rate limits that apply to the targets of a dead-letter replay.
type Rules struct {
	catalog
	stored state.Decisions
	denied bool     // the ACLs do not allow reading the state topic
	shared bool     // the replay and the group can share a limit through the state topic
	silent []string // the non-reporting members whose reserved shares may be why the replay gets none
}

// Rules reads the pauses. Missing ACLs on the state topic are no error, because a replay into a source works without them.
func (s *Service) Rules(ctx context.Context) (Rules, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	if err := s.learnBusinesses(ctx, s.topic.Admin); err != nil {
		return Rules{}, err
	}
	stored, err := s.topic.Decisions(ctx)
	r := Rules{catalog: s.catalog, stored: stored, denied: isDenied(err), shared: err == nil}
	if err != nil && !r.denied && !errors.Is(err, connection.ErrUnknownTopic) {
		return r, err
	}
	if r.shared && len(s.config.Targets.Limits) > 0 {
		states, _ := s.topic.Admin.DescribeTopics(ctx, s.topic.Name) // Ignore errors: the replay notices if it cannot write.
		operations := states[s.topic.Name].Operations
		r.shared = operations == nil || slices.Contains(operations, "WRITE")
	}
	return r, nil
}

func isDenied(err error) bool { return errors.Is(err, state.ErrHidden) || connection.IsForbidden(err) }

// governs reports whether pauses and rate limits apply to a replay into a topic. They do not if the topic is a source and never
// a target: they then apply later, when the scheduler forwards the replayed records.
func (c catalog) governs(topic string) bool { return !c.sources.IsSource(topic) || c.Permitted(topic) }

// Paused describes a target's pause, or why a pause would go unseen. Otherwise it returns "".
func (r Rules) Paused(target string) string {
	if r.denied && r.governs(target) {
		return fmt.Sprintf("the replay cannot see whether %s is paused: grant READ on the topic %s (scheduler topics acls --pause)", target, r.config.StateTopic())
	}
	p, paused := r.stored.Pauses.Of(target)
	if !paused || !r.governs(target) {
		return ""
	}
	text := target + " is paused since " + p.Since.Format(time.RFC3339)
	if p.By != "" {
		text += " by " + p.By
	}
	if p.Reason != "" {
		text += " (" + p.Reason + ")"
	}
	return text + ": resume it with scheduler targets resume"
}

// Unshared returns why a replay cannot get a share of the target's rate limit. It returns "" if it can, or if
// there is no limit.
func (r Rules) Unshared(target string) string {
	if r.shared || !r.governs(target) || r.sources.LimitFor(target) < 0 {
		return ""
	}
	return fmt.Sprintf("%s has a rate limit that the replay cannot share with the schedulers: it needs READ and WRITE on the topic %s "+
		"(scheduler topics create --pause, scheduler topics acls --pause)", target, r.config.StateTopic())
}

// Warnings returns messages for the user about a replay to a target that has a rate limit or paused tenants.
func (r Rules) Warnings(target string) (warnings []string) {
	if !r.governs(target) {
		return nil
	}
	if business := r.sources.BusinessOf(target); r.stored.Tenants.Count(business) > 0 {
		warnings = append(warnings, r.tenantWarning(business))
	}
	i := r.sources.LimitFor(target)
	if i < 0 {
		return warnings
	}
	limit := r.config.Targets.Limits[i].String()
	warnings = append(warnings, fmt.Sprintf("%s is limited to %s (targets.limits), so the replay waits to stay within that", target, limit))
	if len(r.silent) > 0 {
		warnings = append(warnings, fmt.Sprintf("the replay waits for members that do not share limits (%s): "+
			"upgrade them and grant them READ and WRITE on %s, or use scheduler dlq replay --to retry", Names(r.silent), r.config.StateTopic()))
	}
	return warnings
}

// Throttle applies pauses and rate limits to one running replay. It is not safe for concurrent use.
type Throttle struct {
	catalog
	guest   *Guest
	denied  bool      // the ACLs did not allow reading the state topic
	checked time.Time // when refresh last asked the brokers
	granted time.Time // when Take last allowed a record
}

// Throttle returns a Throttle, which follows the state topic until it is closed.
func (s *Service) Throttle() *Throttle {
	return &Throttle{catalog: s.catalog, guest: s.Join(), granted: time.Now()}
}

// Take returns how many of n waiting records may be sent to a target now, and counts them until Settle. It does not wait for the
// limit, and allows none for a paused target. It fails if the pauses stay unknown for a minute.
func (t *Throttle) Take(ctx context.Context, target string, n int) (int, error) {
	if !t.governs(target) {
		return n, nil
	}
	if err := t.refresh(ctx); err != nil {
		return 0, err
	}
	may, _ := t.guest.Take(target, n)
	if may > 0 {
		t.granted = time.Now()
	}
	return may, nil
}

// Settle tells the Throttle that all records that Take has allowed are written or have failed.
func (t *Throttle) Settle() { t.guest.Settle() }

// Rules returns the pauses and rate-limit state, as last read from the state topic.
func (t *Throttle) Rules() Rules {
	reading, _ := t.guest.member.readState()
	r := Rules{catalog: t.catalog, stored: t.guest.member.Decisions(), denied: t.denied && !reading, shared: t.guest.Shared()}
	if r.shared && time.Since(t.granted) > starvedAfter {
		r.silent = t.guest.Silent()
	}
	return r
}

// Close gives up the replay's share of the limits.
func (t *Throttle) Close() { t.guest.Close() }

// refresh waits until the state topic is being read, or is known to be missing or forbidden.
func (t *Throttle) refresh(ctx context.Context) error {
	if time.Since(t.checked) < recheckAfter || t.denied {
		return nil
	}
	m := t.guest.member
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	for t.checked.IsZero() {
		err := t.learnBusinesses(ctx, m.topic.Admin)
		if err == nil {
			break
		}
		if !wait.Sleep(ctx, recheckAfter) {
			return fmt.Errorf("list the topics: %w", err)
		}
	}
	for {
		reading, err := m.readState()
		if reading {
			t.checked = time.Now()
			return nil
		}
		if !isDenied(err) {
			_, err = m.topic.Bounds(ctx)
		}
		t.denied = isDenied(err)
		if t.denied || errors.Is(err, connection.ErrUnknownTopic) {
			m.Limiter.pauses.CompareAndSwap(nil, &state.Pauses{})
			t.checked = time.Now()
			return nil
		}
		if err == nil {
			wait.Signal(m.retry)
		}
		if !wait.Sleep(ctx, recheckAfter/2) {
			_, failure := m.readState()
			return fmt.Errorf("read the paused targets: %w", errors.Join(failure, context.Cause(ctx)))
		}
	}
}

// readState reports whether the member has loaded the state topic and is reading its new records, and the last
// error from reading it.
func (m *Member) readState() (reading bool, failure error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reading, m.failure
}
