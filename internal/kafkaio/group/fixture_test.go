package group

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// recorder is a group handler that records its calls.
type recorder struct {
	t       testing.TB
	busy    atomic.Bool
	quiesce func()                                                               // nil: nothing to do
	release func(ctx context.Context, s kafkaio.Session, claims []kafkaio.Claim) // nil: nothing to do

	mu      sync.Mutex // guards what follows
	calls   []string
	session kafkaio.Session
	claims  []kafkaio.Claim
	holding bool // between Assign and Release
	assigns int
}

func (r *recorder) enter(call string) func() {
	if r.busy.Swap(true) {
		r.t.Errorf("%s is called while another call lasts", call)
	}
	r.mu.Lock()
	r.calls = append(r.calls, call)
	r.mu.Unlock()
	return func() { r.busy.Store(false) }
}

func (r *recorder) Quiesce(context.Context) {
	defer r.enter("quiesce")()
	if r.quiesce != nil {
		r.quiesce()
	}
}

func (r *recorder) Assign(s kafkaio.Session, claims []kafkaio.Claim) {
	defer r.enter("assign")()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.session, r.claims, r.holding = s, claims, true
	r.assigns++
}

func (r *recorder) Release(ctx context.Context) {
	defer r.enter("release")()
	r.mu.Lock()
	s, claims := r.session, r.claims
	r.holding = false
	r.mu.Unlock()
	if r.release != nil {
		r.release(ctx, s, claims)
	}
}

func (r *recorder) history() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.calls)
}

func (r *recorder) generation() (kafkaio.Session, int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.session, r.assigns
}

// held returns the handler's claims between Assign and Release, and nil otherwise.
func (r *recorder) held() map[connection.TopicPartition]kafkaio.Claim {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.holding {
		return nil
	}
	m := make(map[connection.TopicPartition]kafkaio.Claim, len(r.claims))
	for _, c := range r.claims {
		m[connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}] = c
	}
	return m
}

// member is a running Group with a recorder as its handler.
type member struct {
	*recorder
	group  *Group
	cancel context.CancelFunc
	done   chan struct{}
	err    error // the result of Run; valid once done is closed
}

// stop cancels the member's context and waits for Run to return.
func (m *member) stop() {
	m.cancel()
	<-m.done
}

// status returns the group's status after any running handler call has finished. The group updates its status
// only after Assign has returned, which may be after a test has seen the claims.
func (m *member) status() Status {
	m.group.handlerMu.Lock()
	defer m.group.handlerMu.Unlock()
	return m.group.Status()
}

func (m *member) awaitClaims(want int) {
	m.t.Helper()
	require.Eventually(m.t, func() bool { return len(m.held()) == want }, testkafka.Timeout, 5*time.Millisecond,
		"the member should come to hold %d partitions", want)
}

// awaitAssign waits for the n-th assignment.
func (m *member) awaitAssign(n int) {
	m.t.Helper()
	require.Eventually(m.t, func() bool { _, k := m.generation(); return k >= n && m.held() != nil }, testkafka.Timeout, 5*time.Millisecond,
		"the member should be assigned partitions for the %d. time", n)
}

// commitOne commits one partition and waits for the result.
func commitOne(t testing.TB, s kafkaio.Session, topic string, partition int32, offset int64, metadata string) error {
	t.Helper()
	answer := make(chan error, 1)
	s.Commit([]kafkaio.Commit{{Topic: topic, Partition: partition, Offset: offset, Metadata: metadata, Done: func(err error) { answer <- err }}})
	select {
	case err := <-answer:
		return err
	case <-time.After(testkafka.Timeout):
		require.FailNow(t, "the commit was never answered")
		return nil
	}
}

// groupOptions returns options with long session and rebalance timeouts. Tests that wait for a session or a commit to time out set
// their own. A commit may take a third of the shorter timeout. Real brokers reject sessions under 6 s.
func groupOptions(b testkafka.Endpoint, id string, topics ...string) Options {
	return Options{
		Options: connection.Options{Brokers: b.Addrs(), MetadataRefresh: 2 * time.Second},
		ID:      id, SessionTimeout: 30 * time.Second, RebalanceTimeout: time.Minute, RebalanceDrain: time.Second,
		Match: func(topic string) bool { return slices.Contains(topics, topic) },
	}
}

// shortLease makes a failing commit time out after five seconds.
func shortLease(o *Options) { o.RebalanceTimeout = 15 * time.Second }

// longSession is a session timeout that outlasts a test, so that no test can pass by waiting for a session to
// expire.
const longSession = 5 * testkafka.Timeout

// startMember runs a member that is stopped with the test.
func startMember(t testing.TB, o Options, change ...func(*recorder)) *member {
	t.Helper()
	r := &recorder{t: t}
	for _, c := range change {
		c(r)
	}
	g, err := New(o, r, zaptest.NewLogger(t, zaptest.Level(zap.InfoLevel)), nil)
	require.NoError(t, err)
	if o.SessionTimeout == longSession { // The test depends on LeaveGroup, however slow the broker is.
		g.leaveTimeout = testkafka.Timeout
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{recorder: r, group: g, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		m.err = g.Run(ctx)
	}()
	t.Cleanup(m.stop)
	return m
}

// owners says how many of the members hold each partition.
func owners(members ...*member) map[connection.TopicPartition]int {
	count := map[connection.TopicPartition]int{}
	for _, m := range members {
		for p := range m.held() {
			count[p]++
		}
	}
	return count
}

// awaitOwners waits until each of n partitions has one owner, and every member has a partition.
func awaitOwners(t testing.TB, n int, members ...*member) {
	t.Helper()
	require.Eventually(t, func() bool {
		for _, m := range members {
			if len(m.held()) == 0 {
				return false
			}
		}
		count := owners(members...)
		return len(count) == n && !slices.ContainsFunc(slices.Collect(maps.Values(count)), func(k int) bool { return k != 1 })
	}, testkafka.Timeout, 5*time.Millisecond, "%d partitions should have one owner each", n)
}

// API keys of the Kafka protocol.
const (
	keyFetch           = kmsg.Key(1)
	keyListOffsets     = kmsg.Key(2)
	keyMetadata        = kmsg.Key(3)
	keyOffsetCommit    = kmsg.Key(8)
	keyOffsetFetch     = kmsg.Key(9)
	keyFindCoordinator = kmsg.Key(10)
	keyJoinGroup       = kmsg.Key(11)
	keyHeartbeat       = kmsg.Key(12)
	keyLeaveGroup      = kmsg.Key(13)
)

// watchKeys returns a handle that counts the broker's requests with the given API keys.
func watchKeys(b *testkafka.FakeCluster, keys ...kmsg.Key) *kfake.FaultHandle {
	return b.Fault(kfake.Fault{Keys: keys, Count: -1, Observe: true, TopLevel: true}, kfake.Fault{Keys: keys, Count: -1, Observe: true})
}

// gathered reads a counter.
func gathered(t testing.TB, c prometheus.Counter) float64 {
	t.Helper()
	var m dto.Metric
	require.NoError(t, c.Write(&m))
	return m.GetCounter().GetValue()
}

// unstable lists the error codes after which OffsetFetch is retried.
var unstable = []*kerr.Error{kerr.UnstableOffsetCommit, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator}
