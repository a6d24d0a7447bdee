package targets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/boottime"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

// ReasonState is the code with which a member reports itself degraded when it cannot read the state topic, lacks it for
// its rate limits, or withholds records because it cannot write to it.
const ReasonState = "target_state"

const (
	// reasonCount is the code for more active rate-limited targets or tenants than a process can limit separately.
	reasonCount = "limited_targets"
	// reasonPrevious is the code for a previous group's pause on which no operator has decided.
	reasonPrevious = "previous_pause"
)

// DegradedReasons lists every reason for which a Member can report the process as degraded.
func DegradedReasons() []string { return []string{ReasonState, reasonCount, reasonPrevious} }

const (
	// pollInterval is how often a member looks for a missing state topic, and retries after a failure.
	pollInterval = time.Second
	// firstLoadRetry is the retry interval until the state topic is first loaded. It is short,
	// because no record is sent before that.
	firstLoadRetry = 100 * time.Millisecond
	// deletedAfter is how long the state topic must be missing before it counts as deleted. Otherwise one
	// broker's stale metadata could resume every target.
	deletedAfter = 10 * time.Second
)

// Group is what a Member needs to know of its consumer group. No method may block.
type Group interface {
	MemberID() string // empty before the first join
	// Seats returns the sorted names of the members that share the rate limits, those of them that have partitions, and this
	// member's index in names. known is false until they are known for the current group generation.
	// owners is empty if all members must count as owners.
	Seats() (names, owners []string, own int, known bool)
}

// Member reads the pauses and rate reports in the state topic for one scheduler process, and writes that
// process's own reports.
type Member struct {
	Limiter *Limiter

	config *config.Config
	topic  state.Topic
	group  Group
	log    *zap.Logger
	joined chan struct{} // signalled by Joining
	retry  chan struct{} // signalled when the state topic is known to exist, so that Run retries reading it at once

	absence atomic.Pointer[string] // why the rate limits lack the state topic, or ""; nil until that is known

	// The next two fields need no lock: only the goroutine that reads the state topic uses them.
	exists  bool      // the state topic was seen, and is not known to be deleted
	missing time.Time // when the topic went missing after it had been seen

	mu         sync.Mutex      // guards what follows
	reading    bool            // the state topic is loaded, and new records are being read
	id         string          // the member id that Joining was last called with
	position   int64           // the state topic's offset after the last record read
	applied    int64           // the state topic's offset after the last applied pause or resume
	checkpoint json.RawMessage // what the next report should carry, so that later starts need not read the whole topic
	failure    error           // why the pauses may be out of date
	degraded   bool            // failure makes the process degraded, because the state topic exists or is required

	resumes  map[string]state.Resume   // replaced, never changed
	previous []preflight.PreviousState // the pauses of previous groups
	searched bool                      // previous has the result of a search
}

// NewMember returns a Member that connects when Run is called. The admin client must stay open until Run has
// returned.
func NewMember(c *config.Config, cluster connection.Options, admin *kafkaadmin.Admin, group Group, log *zap.Logger) *Member {
	log = log.Named("targets")
	return &Member{
		Limiter: newLimiter(&c.Targets, group), config: c, group: group, log: log,
		joined: make(chan struct{}, 1), retry: make(chan struct{}, 1),
		topic: state.Topic{Name: c.StateTopic(), Cluster: cluster, Admin: admin, Log: log},
	}
}

// UseSources makes a redelivery topic count against its business topic. Call it before Run, and before the Limiter is used.
func (m *Member) UseSources(sources *setup.Sources) { m.Limiter.business = sources.BusinessOf }

// Run reads the state topic and writes reports until ctx ends.
func (m *Member) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { m.report(ctx) })
	background.Go(func() { m.watchJoins(ctx) })
	for {
		err := m.follow(ctx)
		if ctx.Err() != nil {
			return
		}
		select {
		case <-time.After(m.interrupted(err)):
		case <-m.retry:
		case <-ctx.Done():
			return
		}
	}
}

// follow loads the pauses from the state topic, and then applies new records until an error occurs. Every call loads
// the topic anew: a reader that continued at its old offset could miss a tombstone that compaction has removed.
func (m *Member) follow(ctx context.Context) error {
	reader, err := m.topic.Open(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	m.exists = true
	m.missing = time.Time{}
	m.mu.Lock()
	m.position = 0
	m.checkpoint = nil
	m.mu.Unlock()
	pauses := state.Pauses{}
	tenants := &state.TenantPauses{}
	mask := setup.TenantMask(m.config)
	var applied int64
	loaded := false
	apply := func(e state.Entry) {
		switch {
		case pauses.Apply(e):
			applied = e.Offset + 1
			if tenants.Apply(e) && loaded { // A load can have thousands.
				m.logTenant(mask.Joined(e.Target), e.Pause)
			}
		default:
			m.Limiter.receive(e, loaded, boottime.Now())
		}
	}
	err = reader.Load(ctx, apply)
	for published := int64(-1); err == nil; err = reader.Next(ctx, apply) {
		m.mu.Lock()
		m.resumes = reader.Resumes() // Before the pauses, or a resumed target would look undecided for a moment.
		m.mu.Unlock()
		loaded = true
		if applied != published {
			published = applied
			m.Limiter.tenantPauses.Store(tenants)
			m.publish(maps.Clone(pauses), applied, true)
		}
		checkpoint := reader.Checkpoint()
		m.mu.Lock()
		m.position = reader.Position
		m.checkpoint = checkpoint
		m.mu.Unlock()
		m.Limiter.delayRead(ctx)
	}
	return err
}

func (m *Member) logTenant(target string, p *state.Pause) {
	if p == nil {
		m.log.Info("tenant resumed", zap.String("target", target))
		return
	}
	m.log.Info("tenant paused", zap.String("target", target), zap.String("by", p.By), zap.String("reason", p.Reason))
}

// interrupted updates the member's state after reading the state topic has failed, and returns how
// long to wait before the next attempt.
func (m *Member) interrupted(err error) (retry time.Duration) {
	missing := errors.Is(err, connection.ErrUnknownTopic)
	required := m.config.Targets.StateTopic != ""
	if !missing {
		m.missing = time.Time{} // A failed lookup does not show that the topic is still missing.
	}
	if missing && m.exists {
		if m.missing.IsZero() {
			m.missing = time.Now()
		}
		m.exists = time.Since(m.missing) < deletedAfter
	}
	switch {
	case missing && !m.exists:
		m.publish(state.Pauses{}, 0, false)
		return pollInterval
	case errors.Is(err, state.ErrHidden) && !m.exists && !required:
		m.publish(state.Pauses{}, 0, false)
		return max(pollInterval, m.config.Kafka.MetadataRefresh) // Retry slowly, because brokers log every denied request.
	}
	m.exists = m.exists || errors.Is(err, state.ErrLayout)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reading = false
	m.failure = err
	m.degraded = m.exists || required
	if m.Limiter.pauses.Load() == nil && !m.degraded {
		return firstLoadRetry
	}
	return pollInterval
}

// publish passes the paused targets to the Limiter, and then stores the state topic offset that this member
// confirms to the group. In that order, a member never confirms a pause before it obeys the pause.
func (m *Member) publish(pauses state.Pauses, applied int64, reading bool) {
	if !reading {
		m.Limiter.tenantPauses.Store(nil)
	}
	var before state.Pauses
	if p := m.Limiter.pauses.Swap(&pauses); p != nil {
		before = *p
	}
	for target, p := range pauses {
		if _, was := before[target]; !was {
			m.log.Info("target paused", zap.String("target", target), zap.Time("since", p.Since), zap.String("by", p.By), zap.String("reason", p.Reason))
		}
	}
	for target := range before {
		if _, is := pauses[target]; !is {
			m.log.Info("target resumed", zap.String("target", target), zap.Bool("state_topic_deleted", !reading))
		}
	}
	m.mu.Lock()
	m.reading = reading
	m.applied = applied
	m.failure = nil
	m.degraded = false
	if !reading {
		m.resumes = nil
	}
	m.mu.Unlock()
	if reading {
		m.Limiter.signal()
	}
}

// Pauses returns the paused targets as last read. The caller must not change them.
func (m *Member) Pauses() state.Pauses {
	if p := m.Limiter.pauses.Load(); p != nil {
		return *p
	}
	return nil
}

// Decisions returns the paused targets and tenants as last read. The caller must not change them.
func (m *Member) Decisions() state.Decisions {
	return state.Decisions{Pauses: m.Pauses(), Tenants: m.Limiter.tenantPauses.Load()}
}

// Withholds reports whether nothing may be sent to a target, because it is paused or the pauses are unknown.
func (m *Member) Withholds(target string) bool { return m.unknown() || m.Limiter.Paused(target) }

func (m *Member) unknown() bool { return m.Limiter.behind.Load() || m.Limiter.pauses.Load() == nil }

// Ready reports whether the paused targets are loaded, and if not, why. Nothing is sent until they are.
func (m *Member) Ready() (bool, string) {
	if !m.unknown() {
		return true, ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failure != nil {
		return false, "the paused targets are unknown, so nothing is sent: " + m.failure.Error()
	}
	return false, "reading the paused targets"
}

// Troubles lists why the process is degraded.
func (m *Member) Troubles() []kafkaio.Trouble {
	troubles := m.stateTroubles()
	if troubles == nil {
		troubles = m.absenceTroubles()
	}
	troubles = append(troubles, m.previousTroubles()...)
	if patterns := m.Limiter.overflowing(); patterns != nil {
		troubles = append(troubles, kafkaio.Trouble{Reason: reasonCount, Subject: "targets.limits", Detail: fmt.Sprintf(
			"more than %d rate-limited targets are active in this process, so further ones under %s do not get their rates: "+
				"limit fewer targets, or spread them over more members or groups", maxBuckets, Names(patterns))})
	}
	if m.Limiter.refusesTenants() {
		troubles = append(troubles, kafkaio.Trouble{Reason: reasonCount, Subject: "targets.limits", Detail: fmt.Sprintf(
			"%d tenants are using their rates in this process, so further ones wait: give fewer tenants a rate, or add members", maxTenantSlots)})
	}
	return troubles
}

func (m *Member) stateTroubles() []kafkaio.Trouble {
	waiting := m.Limiter.awaitingReports()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.degraded {
		if len(waiting) == 0 {
			return nil
		}
		return []kafkaio.Trouble{{Reason: ReasonState, Subject: m.topic.Name, Detail: "the topic cannot be written, so nothing is sent to " + Names(waiting) +
			": a rate limit this slow needs reports to hold through a restart (scheduler check names the fix)"}}
	}
	effect := "the last known pauses stay in force"
	if m.unknown() {
		effect = "nothing is sent until it can be read"
	}
	return []kafkaio.Trouble{{Reason: ReasonState, Subject: m.topic.Name, Detail: m.failure.Error() + "; " + effect + " (scheduler check names the fix)"}}
}
