package history

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/sourcelog"
	groupstatus "delay-scheduler/service/cluster/status"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingtest"
)

// timer is the truth about a record, and what was said about it.
type timer struct {
	id     string
	named  bool
	latest *kgo.Record // the version that counts
	due    time.Time

	sent    bool
	crashed bool // a scheduler sent it, and did not commit that

	saidUnsent bool // a history has said that it was never sent
	confirmed  bool // a command has said "cancelled"
	proved     bool // by a confirmation or a timestamp
	saidSent   bool
}

// model plays producers, an operator, a scheduler and Kafka's retention for the key k. The commands and the history are real.
// It runs on a test clock, under which the sources' timestamps count as the broker's.
type model struct {
	*fixture

	random   *rand.Rand
	commands *pending.Service
	ahead    atomic.Int64 // the test clock's offset
	timers   []*timer
	seen     map[string]int

	running  atomic.Bool
	owner    pendingtest.Partition
	log      *kgo.Client
	unread   []*kgo.Record
	logStart int64
}

func TestModelHistoryIsNeverFalseAndKeepsProvedCancels(t *testing.T) {
	seen := map[string]int{}
	for seed := range testseed.Range(t, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newModel(t, seed, seen)
			steps := []func(){
				m.schedule, m.schedule, m.schedule, m.cancelByName, m.cancel, m.cancel, m.reschedule, m.reschedule, m.carry, m.cancelOthers,
				m.passTime, m.passTime, m.stopOrStart, m.crash, m.expireTarget, m.expireSource,
			}
			for range 60 {
				steps[m.random.IntN(len(steps))]()
				m.work()
				m.check()
			}
			m.running.Store(true)
			m.ahead.Add(int64(time.Hour))
			for _, step := range []func(){m.work, m.cancelOthers, m.expireTarget} {
				step()
				m.check()
			}
		})
	}
	t.Log(seen)
	for _, label := range []string{"waiting", "sent", "cancelled", "replaced", "confirmed"} {
		require.Positive(t, seen[label], label)
	}
}

func newModel(t *testing.T, seed uint64, seen map[string]int) *model {
	m := &model{fixture: newFixture(t), random: rand.New(rand.NewPCG(seed, 0)), seen: seen}
	m.ahead.Store(1)
	t.Cleanup(wall.Follow(func() time.Duration { return time.Duration(m.ahead.Load()) }))
	m.b.CreateTopic("orders", 1, map[string]string{"message.timestamp.type": []string{"CreateTime", "LogAppendTime"}[seed%2]})
	m.produce(&kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-time.Hour)})
	m.lookups.Group = func(context.Context) *groupstatus.View { return &groupstatus.View{} }
	m.commands = m.service()
	sources, err := setup.NewSources(m.config)
	require.NoError(t, err)
	m.owner = pendingtest.Partition{Source: sources.Of(m.topic), TopicID: m.id, Tracker: m.tracker(1)}
	m.log = testkafka.Client(t, m.b, kgo.ConsumeTopics(m.topic))
	m.cluster().ControlKey(int16(kmsg.DescribeGroups), m.describeGroup)
	m.running.Store(true)
	m.schedule()
	m.work()
	return m
}

func (m *model) cluster() *testkafka.FakeCluster { return m.b.(*testkafka.FakeCluster) }

// describeGroup shows a member while the scheduler runs.
func (m *model) describeGroup(r kmsg.Request) (kmsg.Response, error, bool) {
	m.cluster().KeepControl()
	response := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{m.topic}}
	member := kmsg.DescribeGroupsResponseGroupMember{MemberID: "scheduler", ProtocolMetadata: subscription.AppendTo(nil)}
	response.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: m.config.Group.ID, State: "Stable", Members: []kmsg.DescribeGroupsResponseGroupMember{member}}}
	return response, nil, m.running.Load()
}

func (m *model) name() string { return []string{"", "", "close", "remind"}[m.random.IntN(4)] }

// soon returns a delay that ends well between two steps of the clock. The shortest is within clock.max_skew.
func (m *model) soon() time.Duration {
	return time.Duration(m.random.IntN(4))*5*time.Minute + 50*time.Second
}

func (m *model) write(r *kgo.Record) {
	r.Timestamp = wall.Now()
	m.produce(r)
}

func (m *model) schedule() {
	name, after := m.name(), m.soon()
	r := m.timer(name, after)
	m.write(r)
	m.t.Logf("offset %d is %q, due in %v", r.Offset, name, after)
	m.timers = append(m.timers, &timer{id: m.byID(r).Filter.ID.String(), named: name != "", latest: r, due: r.Timestamp.Add(after)})
}

func (m *model) cancelByName() {
	if name := m.name(); name != "" {
		m.t.Logf("the producer cancels %q", name)
		m.write(m.record("k", "", delay.HeaderDelayCancel, name))
	}
}

// cancelOthers takes the place of all receipts in the commit.
func (m *model) cancelOthers() {
	other := m.delayed("", "", time.Hour)
	m.write(other)
	for range 8 {
		m.write(m.controlOf(other.Offset))
	}
}

func (m *model) passTime() {
	m.t.Log("5 minutes pass")
	m.ahead.Add(int64(5 * time.Minute))
}

func (m *model) stopOrStart() {
	m.running.Store(!m.running.Load())
	m.t.Log("running:", m.running.Load())
}

func (m *model) expireTarget() {
	m.t.Log("the target loses records")
	m.write(&kgo.Record{Topic: "orders"})
	testkafka.DeleteRecords(m.t, m.b, "orders", m.cluster().PartitionInfo("orders", 0).HighWatermark-m.random.Int64N(2))
}

func (m *model) expireSource() {
	m.logStart += m.random.Int64N(pendingtest.Encode(m.t, m.owner.Tracker).Offset-m.logStart+1) / 3
	m.t.Log("the source begins at", m.logStart)
	m.deleteBefore(m.logStart)
}

// pick returns one of the newest timers.
func (m *model) pick() *timer {
	return m.timers[len(m.timers)-1-m.random.IntN(min(len(m.timers), 3))]
}

func (m *model) isPending(r *timer) bool { return m.owner.Tracker.IsPending(r.latest.Offset) }

func (m *model) carry() {
	if r := m.pick(); m.running.Load() && m.isPending(r) {
		m.t.Log("carry of", r.latest.Offset)
		m.write(pendingtest.CopyOf(r.latest, m.id))
	}
}

func (m *model) cancel() {
	r := m.pick()
	if m.change(r, pending.Change{Action: pending.Cancel}) == pending.Cancelled {
		m.seen["confirmed"]++
		r.confirmed = true
		r.proved = true
	}
}

func (m *model) reschedule() {
	if m.running.Load() {
		m.change(m.pick(), pending.Change{Action: pending.Reschedule, Due: wall.Now().Add(m.soon())})
	}
}

// change previews and confirms an operator's change, between which the record may fall due.
func (m *model) change(r *timer, c pending.Change) (outcome pending.Outcome) {
	c.Positions, c.By, c.Reason = []delay.Position{m.at(r.latest.Offset)}, "ann", "OPS-1204"
	plan, err := m.commands.Plan(m.t.Context(), c, nil)
	require.NoError(m.t, err)
	for late := m.random.IntN(3) == 0; late && r.due.After(wall.Now()); {
		m.passTime()
		m.work()
	}
	applying, applied := context.WithCancel(m.t.Context())
	result := make(chan error, 1)
	go func() {
		defer applied()
		_, err := m.commands.Apply(m.t.Context(), plan, func(res pending.Result) { outcome = res.Outcome }, nil)
		result <- err
	}()
	for m.running.Load() && applying.Err() == nil {
		m.unread = append(m.unread, m.log.PollFetches(applying).Records()...)
		m.readAll()
		m.commit(m.owner.Tracker)
	}
	require.NoError(m.t, <-result)
	m.t.Logf("%s of %s: %s", c.Action, c.Positions[0], outcome)
	return outcome
}

// work lets a running scheduler catch up. It may send an unnamed record before it has read the log to its end.
func (m *model) work() {
	if !m.running.Load() {
		return
	}
	for m.owner.Tracker.Next()+int64(len(m.unread)) < m.cluster().PartitionInfo(m.topic, 1).HighWatermark {
		m.unread = append(m.unread, m.log.PollFetches(m.t.Context()).Records()...)
	}
	for len(m.unread) > 0 {
		if m.random.IntN(3) == 0 {
			m.sendDue(false)
		}
		m.readOne()
	}
	m.sendDue(true)
	m.commit(m.owner.Tracker)
}

func (m *model) readAll() {
	for len(m.unread) > 0 {
		m.readOne()
	}
}

func (m *model) readOne() {
	next := m.unread[0]
	m.unread = m.unread[1:]
	rec := pendingtest.RecordOf(next)
	m.owner.Read(rec)
	origin := sourcelog.OriginOf(rec)
	for _, r := range m.timers {
		if r.id == delay.Identity(m.topic, 1, origin.Offset, origin.Timestamp) && m.owner.Tracker.IsPending(rec.Offset) {
			r.latest = next
			r.due = time.UnixMilli(sourcelog.Judge(m.owner.Source, delay.NewParser(m.topic, m.owner.Source.Rules), rec, sourcelog.Unlisted{}).Due)
		}
	}
}

func (m *model) isDue(r *timer) bool { return m.isPending(r) && !r.due.After(wall.Now()) }

func (m *model) sendDue(atEnd bool) {
	due := slices.DeleteFunc(slices.Clone(m.timers), func(r *timer) bool { return !m.isDue(r) })
	slices.SortStableFunc(due, func(a, b *timer) int { return a.due.Compare(b.due) })
	for _, r := range due {
		if r.named && !atEnd {
			return
		}
		m.send(r)
		m.owner.Send(r.latest.Offset)
	}
}

func (m *model) send(r *timer) {
	m.t.Log("sends", r.latest.Offset)
	m.write(&kgo.Record{Topic: "orders", Key: []byte("k"), Headers: []kgo.RecordHeader{{Key: delay.HeaderDelayID, Value: []byte(r.id)}}})
	r.sent = true
}

// crash sends what falls due without a commit. A scheduler that has just started has not read the latest cancels.
func (m *model) crash() {
	m.passTime()
	for _, r := range m.timers {
		if m.isDue(r) && (m.running.Load() || !r.named) {
			m.send(r)
			r.crashed = true
		}
	}
	m.t.Log("crash")
	m.running.Store(false)
}

func (m *model) check() {
	h, err := Read(m.t.Context(), m.commands, Query{Filter: pending.Filter{Key: []byte("k")}}, m.lookups, nil)
	require.NoError(m.t, err)
	outcomes := map[string]Event{}
	for _, e := range h.Events {
		if slices.Contains([]EventKind{EventWaiting, EventSent, EventCancelled, EventReplaced, EventUnknown}, e.Kind) {
			outcomes[e.DelayID] = e
		}
	}
	for _, r := range m.timers {
		e, shown := outcomes[r.id]
		delete(outcomes, r.id)
		if r.latest.Offset >= m.logStart {
			require.True(m.t, shown, "%s is missing in %+v", r.id, h.Events)
		}
		if shown {
			m.seen[e.Label()]++
			require.Empty(m.t, m.judge(r, e), "%+v: %s: %s", *r, e.Label(), e.Detail)
		}
	}
	require.Empty(m.t, slices.Collect(maps.Keys(outcomes)), "these records never existed")
}

// judge returns what is wrong with a record's outcome, and remembers what it says.
func (m *model) judge(r *timer, e Event) string {
	ended := e.Kind == EventCancelled || e.Kind == EventReplaced
	certain := ended && e.Label() == string(e.Kind)
	r.saidUnsent = r.saidUnsent || certain
	r.proved = r.proved || certain && r.named && e.Time.Before(r.due)
	r.saidSent = r.saidSent || e.Kind == EventSent
	wasRead := r.latest.Offset < m.owner.Tracker.Next()
	switch {
	case r.sent && (r.saidUnsent || ended && !r.crashed):
		return "it was sent"
	case e.Kind == EventSent && !r.sent:
		return "it was not sent"
	case e.Kind == EventWaiting && wasRead && !m.isPending(r):
		return "it does not wait"
	case r.proved && !ended && !r.crashed:
		return "a proved cancel is taken back"
	case r.saidSent && e.Kind != EventSent && e.Verification != NotVerified && !r.crashed:
		return `"sent" is taken back`
	case r.confirmed && ended && e.By+", "+e.Reason != "ann, OPS-1204":
		return "the operator is missing"
	}
	return ""
}
