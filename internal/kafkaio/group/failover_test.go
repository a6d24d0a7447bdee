package group

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

const simTopic = "orders-delay"

var errOutage = errors.New("no answer")

func pass(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // synctest time passes at once
	synctest.Wait()
}

// padded has variants of every text but "fixed" and the placeholder.
func padded(metadata string, n int) string {
	if metadata == "fixed" || metadata == offset.Candidate {
		return metadata
	}
	return strings.TrimRight(metadata, " ") + strings.Repeat(" ", n)
}

// simGroup is a coordinator in memory. It implements groupView.
type simGroup struct {
	t *testing.T

	mu           sync.Mutex // guards the fields below, and those of the members
	state        string
	members      map[string]*sarama.GroupMemberDescription
	stored       map[connection.TopicPartition]connection.Committed
	removedAt    map[string]time.Time
	brokerList   map[int32]string
	brokerDown   bool
	readErr      error
	reads        simReads
	dropsEpochs  bool
	beforeRemove func()
}

type simReads struct{ descriptions, commits int }

func simulate(t *testing.T, name string, test func(g *simGroup)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			test(&simGroup{
				t: t, state: stateStable, members: map[string]*sarama.GroupMemberDescription{}, removedAt: map[string]time.Time{},
				stored: map[connection.TopicPartition]connection.Committed{}, brokerList: map[int32]string{1: "one", 2: "two"},
			})
		})
	})
}

func (g *simGroup) change(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *simGroup) describe(context.Context) (*sarama.GroupDescription, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reads.descriptions++
	if g.readErr != nil {
		return nil, g.readErr
	}
	members := maps.Clone(g.members)
	if g.state != stateStable {
		for id := range members {
			members[id] = &sarama.GroupMemberDescription{MemberId: id}
		}
	}
	return &sarama.GroupDescription{State: g.state, Members: members}, nil
}

func (g *simGroup) commits(context.Context, []connection.TopicPartition) (map[connection.TopicPartition]connection.Committed, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reads.commits++
	return maps.Clone(g.stored), g.readErr
}

func (g *simGroup) remove(_ context.Context, member string) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members[member] == nil {
		return false, nil
	}
	if g.beforeRemove != nil {
		g.beforeRemove()
	}
	delete(g.members, member)
	g.removedAt[member] = time.Now()
	g.state = statePreparing
	return true, nil
}

func (g *simGroup) brokers(context.Context) (map[int32]string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.brokerList), nil
}

func (g *simGroup) probe(context.Context, map[int32]string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.brokerDown {
		return errOutage
	}
	return nil
}

func (g *simGroup) removed() map[string]time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.removedAt)
}

// simMember is a member with one partition and the real failover. It is its own session.
type simMember struct {
	g            *simGroup
	id           string
	partition    connection.TopicPartition
	announced    string
	metadata     string // of the handler's one commit; "": it makes none
	fast         bool
	exact        bool
	standby      bool
	excused      bool
	placeholders []int32 // further partitions, whose placeholders the handler commits twice a second
	logs         *observer.ObservedLogs

	mute     bool // its commits fail
	storedAt time.Time
	commits  int
	calls    int // of Commit
	joinedAt time.Time

	learn, kill context.CancelFunc
}

func (m *simMember) ID() string { return m.id }

func (m *simMember) Commit(commits []kafkaio.Commit) {
	m.g.change(func() { m.calls++ })
	for _, c := range commits {
		err := kafkaio.ErrUnavailable
		m.g.change(func() {
			if m.g.dropsEpochs {
				c.Epoch = offset.Epoch{}
			}
			if !m.mute {
				m.g.stored[connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}] = connection.Committed{Offset: c.Offset, Metadata: c.Metadata, Epoch: c.Epoch}
				m.storedAt = time.Now()
				m.commits++
				err = nil
			}
		})
		c.Done(err)
	}
}

func (m *simMember) setMute(mute bool) { m.g.change(func() { m.mute = mute }) }

func (m *simMember) die() {
	m.setMute(true)
	m.kill()
}

func (m *simMember) joined() (at time.Time) {
	m.g.change(func() { at = m.joinedAt })
	return at
}

func (m *simMember) description() *sarama.GroupMemberDescription {
	pairs, err := newAnnouncement(map[string]string{failoverKey: m.announced})
	require.NoError(m.g.t, err)
	meta := kmsg.ConsumerMemberMetadata{Topics: []string{m.partition.Topic}, UserData: pairs.addTo(nil)}
	assignment := kmsg.ConsumerMemberAssignment{}
	if !m.standby {
		assignment.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: m.partition.Topic, Partitions: append([]int32{m.partition.Partition}, m.placeholders...)}}
	}
	return &sarama.GroupMemberDescription{
		MemberId: m.id, ClientId: m.id, ClientHost: "/host", MemberMetadata: meta.AppendTo(nil), MemberAssignment: assignment.AppendTo(nil),
	}
}

func (m *simMember) run() {
	process, kill := context.WithCancel(context.Background())
	generation, learn := context.WithCancel(process)
	m.kill = kill
	m.learn = learn
	core, logs := observer.New(zap.InfoLevel)
	m.logs = logs
	f := &failover{
		view: m.g, signer: newSigner(m, padded), log: zap.New(core), evictions: newMetrics(nil).evictions,
		peers: peers{self: m.id, topics: subscription{simTopic: {Partitions: []int32{0, 1, 2, 3, 4}}}, variant: padded, byID: map[string]*peer{}},
		fast:  m.fast, transactional: m.exact, standby: m.standby, excused: m.excused, lost: func() bool { return false }, rejoin: learn,
	}
	if m.metadata != "" {
		f.signer.Commit([]kafkaio.Commit{{Topic: m.partition.Topic, Partition: m.partition.Partition, Metadata: m.metadata, Done: func(error) {}}})
	}
	for _, n := range m.placeholders {
		go func() {
			for wait.Sleep(process, 500*time.Millisecond) {
				f.signer.Commit([]kafkaio.Commit{{Topic: simTopic, Partition: n, Metadata: offset.Candidate, Done: func(error) {}}})
			}
		}()
	}
	if m.fast {
		go m.sendHeartbeats(generation)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.run(process, process, generation)
		<-generation.Done()
		m.g.change(func() { m.joinedAt = time.Now() })
	}()
	m.g.t.Cleanup(func() {
		kill()
		<-done
		f.signer.stop()
	})
}

// sendHeartbeats ends the generation once the group rebalances.
func (m *simMember) sendHeartbeats(generation context.Context) {
	every := Options{FastFailover: true, SessionTimeout: time.Minute}.saramaConfig().Consumer.Group.Heartbeat.Interval
	for wait.Sleep(generation, every) {
		m.g.change(func() {
			if m.g.state == statePreparing {
				m.learn()
			}
		})
	}
}

// start runs three members, and returns once they may evict.
func (g *simGroup) start(change ...func(a, b, c *simMember)) (a, b, c *simMember) {
	var all []*simMember
	for i, id := range []string{"a", "b", "c"} {
		all = append(all, &simMember{g: g, id: id, partition: connection.TopicPartition{Topic: simTopic, Partition: int32(i)}, announced: mayAwait, metadata: id})
	}
	for _, f := range change {
		f(all[0], all[1], all[2])
	}
	for _, m := range all {
		g.members[m.id] = m.description()
	}
	for _, m := range all {
		m.run()
	}
	pass(steadyFor + time.Second)
	return all[0], all[1], all[2]
}

func fast(a, b, c *simMember) {
	for _, m := range []*simMember{a, b, c} {
		m.fast = true
		m.announced = mayEvict
	}
}

func exact(a, b, c *simMember) {
	for _, m := range []*simMember{a, b, c} {
		m.exact = true
	}
}

func standbys(a, b, _ *simMember) {
	for _, m := range []*simMember{a, b} {
		m.standby = true
		m.metadata = ""
	}
}

// empty gives the members partitions that only a pattern matches, and that have had no record.
func empty(a, b, c *simMember) {
	for _, m := range []*simMember{a, b, c} {
		m.metadata = offset.Candidate
	}
}

func (g *simGroup) beginRebalance() { g.change(func() { g.state = statePreparing }) }

func requireJoinedWithin(t *testing.T, limit time.Duration, members ...*simMember) {
	t.Helper()
	pass(limit)
	for _, m := range members {
		require.NotZero(t, m.joined(), "member %s has not joined", m.id)
	}
}

func requireWaiting(t *testing.T, d time.Duration, members ...*simMember) {
	t.Helper()
	pass(d)
	for _, m := range members {
		require.Zero(t, m.joined(), "member %s has given up its partitions", m.id)
	}
}

func TestMemberKeepsItsPartitionsUntilEveryPeerHasAnswered(t *testing.T) {
	for name, metadata := range map[string]string{
		"a dead peer, until its session expires":          "c",
		"a dead peer whose partitions have had no record": offset.Candidate,
	} {
		simulate(t, name, func(g *simGroup) {
			a, b, c := g.start(func(_, _, c *simMember) { c.metadata = metadata })
			g.change(func() { g.stored[c.partition] = connection.Committed{Metadata: metadata} }) // It renews its lease.
			c.die()
			g.beginRebalance()
			a.learn()
			b.learn()
			requireWaiting(g.t, 9*time.Second, a, b)
			g.change(func() { delete(g.members, c.id) })
			requireJoinedWithin(g.t, pollRebalancing, a, b)
			require.Empty(g.t, g.removed())
		})
	}
	simulate(t, "healthy peers, until the last has learnt of the rebalance", func(g *simGroup) {
		a, b, c := g.start()
		g.beginRebalance()
		a.learn()
		pass(410 * time.Millisecond)
		b.learn()
		requireWaiting(g.t, 510*time.Millisecond, a, b)
		c.learn()
		requireJoinedWithin(g.t, 2*pollRebalancing, a, b, c)
	})
	simulate(t, "a peer that began the rebalance, and has joined already", func(g *simGroup) {
		a, b, c := g.start()
		a.learn()
		requireJoinedWithin(g.t, 0, a)
		g.beginRebalance()
		pass(time.Second)
		b.learn()
		c.learn()
		requireJoinedWithin(g.t, answerEvery+pollRebalancing, b, c)
	})
}

// peersThatCannotSign are the cases in which the silence of member c says nothing.
var peersThatCannotSign = map[string]func(a, b, c *simMember){
	"it has not committed yet":          func(_, _, c *simMember) { c.metadata = "" },
	"its commit has no variants":        func(_, _, c *simMember) { c.metadata = "fixed" },
	"it has a topic that others do not": func(_, _, c *simMember) { c.partition.Topic = "hidden-delay" },
	"it is another program":             func(_, _, c *simMember) { c.announced = "" },
	"a third is another program": func(_, b, _ *simMember) {
		b.announced = ""
		b.fast = false
	},
	"it has no partitions": func(_, _, c *simMember) {
		c.standby = true
		c.metadata = ""
	},
}

func TestPeerThatCannotSignIsNeitherAwaitedNorEvicted(t *testing.T) {
	for name, change := range peersThatCannotSign {
		simulate(t, name, func(g *simGroup) {
			a, b, c := g.start(fast, change)
			c.die()
			pass(time.Minute)
			require.Empty(g.t, g.removed())
			g.beginRebalance()
			b.learn()
			requireJoinedWithin(g.t, pollFast+answerEvery+pollRebalancing, a)
		})
	}
}

func TestPeerWithPlaceholdersIsNotEvictedIfTheBrokerDropsTheirSigns(t *testing.T) {
	simulate(t, "although its commit has changed", func(g *simGroup) {
		g.dropsEpochs = true
		a, b, c := g.start(fast, func(_, _, c *simMember) { c.metadata = offset.Candidate })
		g.change(func() { g.stored[c.partition] = connection.Committed{Offset: 1, Metadata: offset.Candidate} })
		requireWaiting(g.t, time.Minute, a, b, c)
		require.Empty(g.t, g.removed())
		a.requireOneWarning("no sign of life")
	})
	simulate(t, "beside a partition with records, until it dies", func(g *simGroup) {
		g.dropsEpochs = true
		a, b, c := g.start(fast, func(_, _, c *simMember) { c.placeholders = []int32{3, 4} })
		requireWaiting(g.t, time.Minute, a, b, c)
		c.die()
		pass(EvictedAfter + 2*pollFast)
		require.Contains(g.t, g.removed(), c.id)
	})
	simulate(t, "beside a partition that it has not committed yet", func(g *simGroup) {
		g.dropsEpochs = true
		a, b, c := g.start(fast, func(_, _, c *simMember) {
			c.placeholders = []int32{3}
			c.metadata = ""
			g.stored[c.partition] = connection.Committed{Metadata: "the previous owner's"}
		})
		requireWaiting(g.t, time.Minute, a, b, c)
	})
}

func TestIdleGroupCommitsNothingMoreWithoutFastFailover(t *testing.T) {
	simulate(t, "after the introduction", func(g *simGroup) {
		a, _, _ := g.start()
		var before int
		g.change(func() { before = a.commits })
		pass(time.Hour)
		g.change(func() { require.Equal(g.t, before, a.commits) })
	})
}

func TestSilentPeerIsEvictedOnceItsLeaseHasEnded(t *testing.T) {
	for name, change := range map[string]func(a, b, c *simMember){
		"at-least-once":                 fast,
		"exactly-once":                  exact,
		"before the first record":       empty,
		"by members without partitions": standbys,
	} {
		simulate(t, name, func(g *simGroup) {
			a, b, c := g.start(fast, change)
			requireWaiting(g.t, time.Minute, a, b, c)
			c.die()
			requireJoinedWithin(g.t, EvictedAfter+3*pollFast+answerEvery, a, b)
			removed := g.removed()
			require.Len(g.t, removed, 1)
			require.GreaterOrEqual(g.t, removed[c.id].Sub(c.storedAt), EvictedAfter)
		})
	}
	simulate(t, "while its replacement waits", func(g *simGroup) {
		a, b, c := g.start(fast)
		c.die()
		g.beginRebalance()
		requireWaiting(g.t, time.Second, a, b)
		requireJoinedWithin(g.t, time.Second+2*pollFast, a, b)
		require.Contains(g.t, g.removed(), c.id)
	})
	simulate(t, "two peers, one after the other", func(g *simGroup) {
		a, b, c := g.start(fast)
		b.die()
		pass(time.Second)
		c.die()
		requireJoinedWithin(g.t, EvictedAfter+2*pollFast, a)
		require.Len(g.t, g.removed(), 2)
	})
}

func TestCommitJustBeforeTheEvictionDelaysTheJoinByALease(t *testing.T) {
	simulate(t, "the peer wakes", func(g *simGroup) {
		a, _, c := g.start(fast, func(_, b, _ *simMember) { b.fast = false })
		g.change(func() { g.beforeRemove = func() { g.stored[c.partition] = connection.Committed{Offset: 1} } })
		c.die()
		pass(EvictedAfter + 2*pollFast)
		g.change(func() { delete(g.members, "b") })
		requireJoinedWithin(g.t, EvictedAfter+pollFast, a)
		require.GreaterOrEqual(g.t, a.joined().Sub(g.removed()[c.id]), EvictedAfter)
	})
}

func TestPeerIsNotEvictedWhileItsSilenceMayHaveAnotherCause(t *testing.T) {
	// In each case c cannot commit for the next 5 seconds.
	for name, test := range map[string]struct {
		members func(a, b, c *simMember)
		fault   func(g *simGroup, a, b *simMember)
	}{
		"it has a configured instance id": {
			members: func(_, _, c *simMember) { c.announced = mayAwait },
			fault:   func(*simGroup, *simMember, *simMember) {},
		},
		"the others could not commit either": {fast, func(_ *simGroup, a, b *simMember) {
			a.setMute(true)
			b.setMute(true)
			pass(3 * time.Second)
			a.setMute(false)
			b.setMute(false)
		}},
		"standbys, and a broker has stopped":     {standbys, func(g *simGroup, _, _ *simMember) { g.change(func() { delete(g.brokerList, 2) }) }},
		"standbys, and a broker has crashed":     {standbys, func(g *simGroup, _, _ *simMember) { g.change(func() { g.brokerDown = true }) }},
		"exactly-once, and a broker has stopped": {exact, func(g *simGroup, _, _ *simMember) { g.change(func() { delete(g.brokerList, 2) }) }},
		"exactly-once, and a broker has crashed": {exact, func(g *simGroup, _, _ *simMember) { g.change(func() { g.brokerDown = true }) }},
	} {
		simulate(t, name, func(g *simGroup) {
			a, b, c := g.start(fast, test.members)
			c.setMute(true)
			test.fault(g, a, b)
			pass(5 * time.Second)
			c.setMute(false)
			requireWaiting(g.t, time.Minute, a, b, c)
			require.Empty(g.t, g.removed())
		})
	}
}

func oneStandby(a, _, _ *simMember) {
	a.standby = true
	a.metadata = ""
}

func TestStandbyEvictsNobodyWhileAllOwnersAreSilent(t *testing.T) {
	for name, apart := range map[string]struct{ stop, resume time.Duration }{
		"they stop and resume together": {},
		"one stops a commit later":      {stop: signEvery},
		"one resumes much later":        {resume: 5 * time.Second},
	} {
		simulate(t, name, func(g *simGroup) {
			a, b, c := g.start(fast, oneStandby)
			b.setMute(true)
			pass(apart.stop)
			c.setMute(true)
			pass(3 * time.Second)
			b.setMute(false)
			pass(apart.resume)
			c.setMute(false)
			require.Empty(g.t, g.removed())
			requireWaiting(g.t, time.Minute, a, b, c)
		})
	}
}

func TestStandbyEvictsASilentOwnerWhileAnotherCommits(t *testing.T) {
	simulate(t, "the other owner cannot evict", func(g *simGroup) {
		a, _, c := g.start(fast, oneStandby, func(_, b, _ *simMember) {
			b.excused = true
			go func() { // An excused member gives no signs. Without commits from the start, b could be evicted first.
				for n := int64(1); wait.Sleep(g.t.Context(), signEvery); n++ {
					b.Commit([]kafkaio.Commit{{Topic: simTopic, Partition: b.partition.Partition, Offset: n, Metadata: "b", Done: func(error) {}}})
				}
			}()
		})
		c.die()
		pass(5 * signEvery)
		require.Contains(g.t, g.removed(), c.id)
		require.Equal(g.t, 1, a.logs.FilterMessage("evicted a silent member").Len())
	})
}

func TestMemberLeavesBeforeRejoiningOnlyIfItCannotSign(t *testing.T) {
	for cause, leaves := range map[error]bool{kafkaio.ErrInDoubt: true, errTopicsChanged: false} {
		simulate(t, cause.Error(), func(g *simGroup) {
			g.members["a"] = &sarama.GroupMemberDescription{}
			r := &runningFailover{failover: &failover{view: g, peers: peers{self: "a", byID: map[string]*peer{"b": {}}}}}
			r.leaveIfMute(g.t.Context(), cause)
			require.Equal(g.t, leaves, g.members["a"] == nil)
		})
	}
}

func TestWaitForAPeerLeavesTimeForTheLeaseAndTheDrain(t *testing.T) {
	for _, session := range []time.Duration{time.Second, 10 * time.Second, 2 * time.Minute} {
		for _, rebalance := range []time.Duration{2 * time.Second, 10 * time.Second, time.Minute, time.Hour} {
			o := Options{SessionTimeout: session, RebalanceTimeout: rebalance, RebalanceDrain: rebalance}
			if o.peerWait() <= 0 {
				continue
			}
			waited := heartbeatEvery + o.peerWait()
			require.Less(t, waited+min(session, rebalance)*7/10, rebalance)
			require.Less(t, waited+o.drainTime(), rebalance)
		}
	}
	defaults := Options{SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute}
	require.Greater(t, defaults.peerWait(), defaults.SessionTimeout)
}
