package progress

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/setup"
)

// Reason is the code with which a member reports itself degraded when it cannot use the progress topic.
const Reason = "progress"

const (
	// checkTimeout limits one check of the progress topic. It allows for creating the topic and for a login on
	// each connection.
	checkTimeout = time.Minute
	// joinTimeout is how long an outage of the progress topic may delay the first join of the group. It
	// outlasts the leader election after a broker's crash.
	joinTimeout = 15 * time.Second
	// lossGrace is how long the progress topic may be missing or forbidden before this member stops using it. Stopping is costly,
	// because every member then rereads its source partitions. If kafka.metadata_refresh is shorter, that is used instead.
	lossGrace = 30 * time.Second
	// lossReported is how long the member stays degraded after it stops using the progress topic, so that an alert has time to
	// fire.
	lossReported = 15 * time.Minute
	// minPause and maxPause bound the backoff after a failed check of the progress topic.
	minPause, maxPause = 250 * time.Millisecond, 5 * time.Second
)

// Group reports which members of the consumer group can use the progress topic.
type Group interface {
	// WithoutProgress names the members that cannot use the progress topic. It must not block.
	WithoutProgress() (members []string, known bool)
}

// Member finds out whether this process can use the progress topic, and tells the consumer group in its JoinGroup metadata. Run
// checks the topic in the background. No method except Announcement and AwaitCheck waits for a check.
type Member struct {
	config *config.Config
	group  Group
	client offset.ProgressLog
	topic  *topic
	check  func(context.Context, request) (retention time.Duration, err error)
	log    *zap.Logger

	joining chan struct{} // signaled before each join of the group
	decided chan struct{} // closed once it is known whether the member starts with the progress topic
	failed  chan struct{} // signaled when the brokers refuse a read or a write of the topic

	capable   atomic.Bool // the member can use the topic; written under mu
	retention atomic.Int64

	mu        sync.Mutex    // guards what follows
	announced bool          // the JoinGroup metadata says that this member can use the topic; may differ from capable
	changed   chan struct{} // closed and replaced when announced changes
	problem   error         // the error of the last check
	since     time.Time     // when the checks began to fail
	lost      time.Time     // when the member stopped using the topic; zero if it has not
}

// NewMember returns a Member that checks nothing until Run is called.
func NewMember(c *config.Config, admin *kafkaadmin.Admin, client offset.ProgressLog, group Group, log *zap.Logger) *Member {
	log = log.Named("progress").With(zap.String("topic", c.ProgressTopic()))
	t := newTopic(c, admin, client, log)
	m := &Member{
		config: c, group: group, client: client, log: log, topic: t, check: t.check,
		joining: make(chan struct{}, 1), decided: make(chan struct{}), failed: make(chan struct{}, 1), changed: make(chan struct{}),
	}
	if !c.UsesProgressTopic() {
		close(m.decided)
	}
	return m
}

// Announcement returns this member's JoinGroup metadata, which includes whether it can use the progress topic. Changing that
// later costs a rebalance, so the first call waits until the topic has been checked. With progress.enabled: true, it waits until
// the topic can be used. It implements group.Options.Announcer.
//
// A new group has no commit that needs the topic, and no member that a rebalance would disturb. So unless the topic is required,
// its first member assumes that it can use the topic, and joins while the topic is being created.
func (m *Member) Announcement(ctx context.Context, newGroup bool) (pairs map[string]string, changed <-chan struct{}) {
	wait.Signal(m.joining)
	assume := newGroup && !m.config.RequiresProgressTopic()
	if !assume {
		m.awaitDecision(ctx)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if assume && !m.isDecided() {
		m.announce(true)
	}
	pairs = setup.Announcement(m.config)
	if m.announced {
		pairs = setup.WithProgress(pairs)
	}
	return pairs, m.changed
}

// Exact reports whether every member can use the progress topic. It implements scheduler.Options.ExactProgress.
func (m *Member) Exact() (use, known bool) {
	if !m.capable.Load() {
		return false, m.isDecided()
	}
	without, known := m.group.WithoutProgress()
	return known && len(without) == 0, known
}

// Retention returns the progress topic's retention. It implements scheduler.Options.ProgressRetention.
func (m *Member) Retention() time.Duration { return time.Duration(m.retention.Load()) }

func (m *Member) awaitDecision(ctx context.Context) {
	select {
	case <-m.decided:
	case <-ctx.Done():
	}
}

// Checking reports whether the member has joined a new group without waiting for the progress topic, and still checks it.
func (m *Member) Checking() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.announced && !m.isDecided()
}

// AwaitCheck waits while Checking is true, for at most timeout. Call it before a shutdown, so that the last commits can use the
// progress topic.
func (m *Member) AwaitCheck(ctx context.Context, timeout time.Duration) {
	if m.Checking() {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		m.awaitDecision(ctx)
	}
}

func (m *Member) isDecided() bool {
	select {
	case <-m.decided:
		return true
	default:
		return false
	}
}

// Run checks the progress topic repeatedly until ctx ends. The first check waits until the process is about to join its group. By
// then a source topic exists, so a new progress topic can copy the sources' replication factor.
func (m *Member) Run(ctx context.Context) {
	if !m.config.UsesProgressTopic() {
		return
	}
	select {
	case <-m.joining:
	case <-ctx.Done():
		return
	}
	began := time.Now()
	probe := true
	pause := minPause
	for {
		timeout := checkTimeout
		if !m.isDecided() && !m.config.RequiresProgressTopic() {
			timeout = max(time.Until(began.Add(joinTimeout)), maxPause)
		}
		limited, cancel := wait.WithTimeout(ctx, timeout)
		retention, err := m.check(limited, request{probe: probe, confirm: m.capable.Load() || !m.isDecided()})
		cancel()
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			m.retention.Store(int64(retention))
		}
		next := m.refresh()
		if urgent := m.observe(err, time.Since(began) >= joinTimeout, time.Now()); urgent {
			next = min(next, pause)
			pause = min(2*pause, maxPause)
		} else {
			pause = minPause
		}
		probe = m.pause(ctx, next) || err != nil
	}
}

func (m *Member) refresh() time.Duration { return max(m.config.Kafka.MetadataRefresh, time.Second) }

// pause waits for d before the next check of the progress topic. It returns true, early, if the
// brokers have refused a read or write of that topic.
func (m *Member) pause(ctx context.Context, d time.Duration) bool {
	next := time.NewTimer(d)
	defer next.Stop()
	wait.Sleep(ctx, min(d, time.Second))
	select {
	case <-m.failed:
		return true
	case <-next.C:
	case <-ctx.Done():
	}
	return false
}

// observe updates the member's state from err, the result of a check of the progress topic. overdue means that the first join of
// the group has waited for joinTimeout. observe returns true if the next check should follow soon.
func (m *Member) observe(err error, overdue bool, now time.Time) (urgent bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	capable := m.capable.Load()
	required := m.config.RequiresProgressTopic()
	decided := m.isDecided()
	if err != nil && capable && !isRefusal(err) {
		return true // Keep using the progress topic during a broker outage. The source partitions report the outage themselves.
	}
	first := m.problem == nil
	grace := min(lossGrace, m.refresh())
	m.problem = err
	if first {
		m.since = now
	}
	switch {
	case err == nil && !capable:
		m.log.Info("this member can use the progress topic")
		m.lost = time.Time{}
		m.capable.Store(true)
		m.announce(true)
	case err == nil:
	case required:
		if first {
			m.log.Error("not ready: progress.enabled is true, and the progress topic cannot be used", zap.Error(err))
		}
		return true
	case capable && now.Sub(m.since) < grace, !decided && !isRefusal(err) && !overdue:
		return true
	case capable, !decided:
		m.log.Warn("working without the progress topic: a restart may repeat records after a change of configuration or with a large backlog", zap.Error(err))
		if capable {
			m.lost = now
			m.capable.Store(false)
		} else {
			m.announce(false) // The first member of a new group has assumed otherwise.
		}
	case now.Sub(m.lost) >= grace:
		// Tell the group that this member can no longer use the progress topic, which starts a rebalance. This waits for a grace
		// period, so that the other members have stopped using the topic too. Otherwise their last commits before the rebalance
		// would fail, and the partitions' new owners would start from outdated commits.
		m.announce(false)
	}
	if !decided {
		close(m.decided)
	}
	return err != nil && !isRefusal(err)
}

// announce sets whether this member tells its group that it can use the progress topic. A change
// makes the member rejoin the group. The caller holds mu.
func (m *Member) announce(capable bool) {
	if m.announced != capable {
		close(m.changed)
		m.announced = capable
		m.changed = make(chan struct{})
	}
}

// Warned reports whether the member has logged that it cannot use the progress topic.
func (m *Member) Warned() bool {
	return m.config.UsesProgressTopic() && m.isDecided() && !m.capable.Load()
}

// Ready returns false while the process waits for the progress topic at its start, or
// while that topic is required and cannot be used.
func (m *Member) Ready() (ok bool, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.problem == nil && m.announced && !m.isDecided():
		return false, "checking the progress topic"
	case m.problem == nil:
	case m.config.RequiresProgressTopic():
		return false, "progress.enabled is true, and the progress topic cannot be used: " + m.problem.Error()
	case !m.isDecided():
		return false, "waiting for the progress topic: " + m.problem.Error()
	}
	return true, ""
}

// Troubles lists why the process is degraded. A process that never had access to the progress topic is not
// degraded.
func (m *Member) Troubles() []kafkaio.Trouble {
	if detail := m.trouble(); detail != "" {
		return []kafkaio.Trouble{{Reason: Reason, Subject: m.config.ProgressTopic(), Detail: detail}}
	}
	return nil
}

func (m *Member) trouble() string {
	m.mu.Lock()
	problem := m.problem
	capable := m.capable.Load()
	lost := m.lost
	decided := m.isDecided()
	m.mu.Unlock()
	switch {
	case problem != nil && capable:
		return problem.Error()
	case problem != nil && decided && (!isRefusal(problem) || time.Since(lost) < lossReported):
		return "the group works without the progress topic: " + problem.Error()
	case capable && m.config.RequiresProgressTopic():
		if without, _ := m.group.WithoutProgress(); len(without) > 0 {
			return fmt.Sprintf("progress.enabled is true, but the group works without the progress topic, because %d of its members cannot use it (%s); upgrade them, or see their logs",
				len(without), strings.Join(without[:min(len(without), 3)], ", "))
		}
	}
	return ""
}

// ReadProgress implements offset.ProgressLog. If the brokers refuse the read, the topic is checked again.
func (m *Member) ReadProgress(ctx context.Context, at offset.Address) ([]byte, error) {
	value, err := m.client.ReadProgress(ctx, at)
	if cmp.Or(at.Topic, m.config.DefaultProgressTopic()) == m.config.ProgressTopic() {
		m.notice(err)
	}
	return value, err
}

// AppendProgress implements offset.ProgressLog. If the brokers refuse the write, the topic is checked again.
func (m *Member) AppendProgress(ctx context.Context, source string, partition int32, key, value []byte) (offset.Address, error) {
	at, err := m.client.AppendProgress(ctx, source, partition, key, value)
	m.notice(err)
	return at, err
}

func (m *Member) notice(err error) {
	if err != nil && m.capable.Load() && kafkaadmin.Refused(err) {
		wait.Signal(m.failed)
	}
}

var inUseDesc = prometheus.NewDesc("delay_scheduler_progress_topic_in_use", "1 if every member of the group can use the progress topic.", nil, nil)

// Describe implements prometheus.Collector.
func (m *Member) Describe(ch chan<- *prometheus.Desc) { ch <- inUseDesc }

// Collect implements prometheus.Collector. It reports nothing while the group's members are unknown.
func (m *Member) Collect(ch chan<- prometheus.Metric) {
	switch use, known := m.Exact(); {
	case use:
		ch <- prometheus.MustNewConstMetric(inUseDesc, prometheus.GaugeValue, 1)
	case known:
		ch <- prometheus.MustNewConstMetric(inUseDesc, prometheus.GaugeValue, 0)
	}
}
