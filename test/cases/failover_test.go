package cases

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

const (
	failoverPartitions = 6
	failoverRate       = 100 // records per second
	// directListener bypasses the proxies, so that pausing them cuts off only one member.
	directListener = "DIRECT"
	// evictAfter is the traffic before each fault. A member evicts only after its own commits have had no gap for 10 s.
	evictAfter = 11 * time.Second
	// leastSilence is how long a frozen or cut-off member stays so, even if it is evicted sooner.
	leastSilence = 5 * time.Second
)

// The test is not parallel: a member that other tests starve of CPU time is silent, and is rightly evicted.
func TestChaosFastFailoverEvictsOnlySilentMembers(t *testing.T) {
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			g := startFailoverGroup(t, delivery)
			stopLoad := g.steady(time.Second/failoverRate, func(i int) *kgo.Record {
				r := g.delayed("a", 0, time.Duration(i*37%2000)*time.Millisecond)
				r.Partition = int32(i % failoverPartitions)
				return r
			})
			g.awaitTraffic(evictAfter)

			g.step("clean rebalance", "", func() {
				g.members["leaving"].stop()
				delete(g.members, "leaving")
				g.awaitStable()
				g.join("joining", g.cluster.ListenerAddrs(directListener)[g.coordinator()])
			})
			require.Empty(t, g.duplicates(), "records that the clean rebalance repeated")

			g.step("frozen member", "frozen", func() {
				g.members["frozen"].Signal(syscall.SIGSTOP)
				g.awaitEviction("frozen")
				g.members["frozen"].Signal(syscall.SIGCONT)
			})
			g.step("member cut off", "proxied", func() {
				g.eachProxy((*testkafka.Proxy).Pause)
				g.awaitEviction("proxied")
				g.eachProxy((*testkafka.Proxy).Resume)
			})
			g.step("coordinator killed", "", func() { g.restartBroker(g.coordinator(), g.cluster.Kill) })
			g.step("rolling restart", "", func() {
				// Begin with the coordinator, so that it moves while the members are ready to evict.
				first := g.coordinator()
				for i := range int32(3) {
					g.restartBroker((first+i)%3, g.cluster.Terminate)
				}
			})

			stopLoad()
			g.awaitAll("a")
			g.finishGroup()
			if delivery == exactlyOnce {
				require.Empty(t, g.duplicates(), "repeated records")
			}
		})
	}
}

// A killed follower of the offsets topic stalls all commits, while the coordinator still answers the standby's reads.
func TestChaosReplacingABrokerRepeatsNothingUnderFastFailover(t *testing.T) {
	c := startFailoverCluster(t)
	g := newFailoverGroup(t, c, atLeastOnce)
	g.createWith("delay", 1, nil)
	g.join("owner", c.ListenerAddrs(directListener)[0])
	g.join("standby", c.ListenerAddrs(directListener)[1])
	stopLoad := g.steady(time.Second/failoverRate, func(int) *kgo.Record { return g.delayed("a", 0, time.Second) })
	coordinator := g.coordinator()
	for _, node := range []int32{(coordinator + 1) % 3, coordinator} {
		g.awaitTraffic(evictAfter + 2*time.Second)
		g.restartBroker(node, c.Erase)
	}
	stopLoad()
	g.awaitAll("a")
	g.settle(1, 0, g.started...)
	g.finish(0, g.started...)
	require.Empty(t, g.evictions())
	require.Empty(t, g.duplicates())
}

// The standby makes no commits, and all its own requests are answered.
func TestChaosStandbyEvictsNobodyWhileAllCommitsFail(t *testing.T) {
	const outage = 3 * time.Second
	var failing atomic.Bool
	var failed atomic.Int64
	service := &testkafka.Service{Before: func(r kmsg.Request) error {
		if kmsg.Key(r.Key()) != kmsg.OffsetCommit || !failing.Load() {
			return nil
		}
		failed.Add(1)
		return net.ErrClosed
	}}
	c := startFailoverCluster(t)
	g := newFailoverGroup(t, c, atLeastOnce)
	g.eachProxy(func(p *testkafka.Proxy) { p.Play(service) })
	g.createWith("delay", 2, nil)
	for i, name := range []string{"one", "two", "three"} {
		g.join(name, c.Addrs()[i])
	}
	stopLoad := g.steady(time.Second/failoverRate, func(i int) *kgo.Record {
		r := g.delayed("a", 0, time.Second)
		r.Partition = int32(i % 2)
		return r
	})
	g.awaitTraffic(evictAfter + 2*time.Second)

	failing.Store(true)
	<-time.After(outage)
	failing.Store(false)
	g.awaitTraffic(outage)

	stopLoad()
	g.awaitAll("a")
	g.settle(2, 0, g.started...)
	g.finish(0, g.started...)
	t.Logf("%d commits failed, %d evictions", failed.Load(), len(g.evictions()))
	require.Positive(t, failed.Load())
	require.Empty(t, g.evictions())
	require.Empty(t, g.duplicates())
}

// failoverGroup is a group with group.fast_failover on three brokers. A member's name is its kafka.client_id.
type failoverGroup struct {
	*verifier
	cluster *testkafka.Cluster
	admin   *kadm.Client
	members map[string]*process // the running members, by name
	started []*process          // includes stopped members
}

func startFailoverCluster(t *testing.T) *testkafka.Cluster {
	t.Helper()
	return testkafka.Start(t, testkafka.WithBrokers(3), testkafka.WithProxy(), testkafka.WithListener(directListener, testkafka.Listener{}),
		testkafka.WithProperty("min.insync.replicas", "2"), testkafka.WithProperty("transaction.state.log.min.isr", "2"),
		testkafka.WithProperty("auto.leader.rebalance.enable", "false"))
}

func newFailoverGroup(t *testing.T, c *testkafka.Cluster, delivery string) *failoverGroup {
	t.Helper()
	return &failoverGroup{verifier: newVerifier(t, c, delivery), cluster: c, admin: testkafka.Admin(t, c), members: map[string]*process{}}
}

func startFailoverGroup(t *testing.T, delivery string) *failoverGroup {
	t.Helper()
	c := startFailoverCluster(t)
	g := newFailoverGroup(t, c, delivery)
	g.createWith("delay", failoverPartitions, nil)
	g.join("leaving", c.ListenerAddrs(directListener)[0])
	g.join("frozen", c.ListenerAddrs(directListener)[1])
	g.join("proxied", c.Addrs()[2])
	g.awaitStable()
	return g
}

// join starts a member. Its session is long, so that on a slow machine too an eviction comes before the session's end.
func (g *failoverGroup) join(name, bootstrap string) {
	g.t.Helper()
	g.t.Setenv("SCHEDULER_KAFKA_CLIENT_ID", name)
	g.addrs = bootstrap
	p := g.start(fmt.Sprintf("group: {id: %s, fast_failover: true, session_timeout: 30s}", g.name), "delivery: "+g.delivery)
	g.members[name] = p
	g.started = append(g.started, p)
}

// step injects a fault and lets the group recover. No member but the silent one, if there is one, may be evicted meanwhile.
func (g *failoverGroup) step(name, silent string, fault func()) {
	g.t.Helper()
	began := time.Now()
	before := g.evictions()
	fault()
	g.awaitStable()
	g.t.Logf("%s: began at %s, and the group was stable after %v", name, began.Format("15:04:05.000"), time.Since(began).Round(time.Millisecond))
	g.awaitTraffic(evictAfter)

	var evicted []string // member ids: both survivors may report the same eviction
	for _, e := range g.evictions() {
		if slices.Contains(before, e) {
			continue
		}
		g.t.Log(e.line)
		require.Equal(g.t, silent, e.name, "%s: a healthy member was evicted", name)
		evicted = append(evicted, e.member)
	}
	require.LessOrEqual(g.t, len(slices.Compact(evicted)), 1, "%s: the member was evicted again after it had rejoined", name)
	g.t.Logf("%s: %d duplicates so far", name, len(g.duplicates()))
}

// awaitTraffic waits until any backlog and about d of new traffic have arrived.
func (g *failoverGroup) awaitTraffic(d time.Duration) {
	g.t.Helper()
	const meanDelay = time.Second // This much of the traffic is pending already.
	g.await(g.asked("a")+int((d-meanDelay).Seconds()*failoverRate), "a")
}

// eviction is a member's log entry that it has evicted another.
type eviction struct{ name, member, line string }

var (
	evictedName   = regexp.MustCompile(`"client": "([a-z]+)`)
	evictedMember = regexp.MustCompile(`"member": "([^"]+)"`)
)

func (p *process) evictions() (all []eviction) {
	p.w.t.Helper()
	for line := range strings.Lines(p.Output()) {
		if !strings.Contains(line, "evicted a silent member") || !strings.HasSuffix(line, "\n") {
			continue
		}
		require.Regexp(p.w.t, evictedName, line)
		require.Regexp(p.w.t, evictedMember, line)
		all = append(all, eviction{evictedName.FindStringSubmatch(line)[1], evictedMember.FindStringSubmatch(line)[1], strings.TrimSpace(line)})
	}
	return all
}

func (g *failoverGroup) evictions() (all []eviction) {
	g.t.Helper()
	for _, p := range g.started {
		all = append(all, p.evictions()...)
	}
	return all
}

// awaitEviction waits until a member that has just fallen silent is evicted and the others own its partitions.
func (g *failoverGroup) awaitEviction(name string) {
	g.t.Helper()
	silence := time.After(leastSilence)
	silent := g.members[name]
	delete(g.members, name)
	g.awaitStable()
	g.members[name] = silent
	require.True(g.t, slices.ContainsFunc(g.evictions(), func(e eviction) bool { return e.name == name }),
		"%s was not evicted: its session expired", name)
	<-silence
}

// awaitStable waits until the coordinator lists just the running members, and they share the partitions equally.
func (g *failoverGroup) awaitStable() {
	g.t.Helper()
	var group kadm.DescribedGroup
	require.Eventually(g.t, func() bool {
		groups, err := g.admin.DescribeGroups(g.t.Context(), g.name)
		group = groups[g.name]
		if err != nil || group.State != "Stable" || len(group.Members) != len(g.members) {
			return false
		}
		for name, p := range g.members {
			listed := slices.ContainsFunc(group.Members, func(m kadm.DescribedGroupMember) bool { return strings.HasPrefix(m.ClientID, name) })
			if !listed || len(p.status().Partitions) != failoverPartitions/len(g.members) {
				return false
			}
		}
		return true
	}, waitTimeout, 100*time.Millisecond, "the group is not stable with %d members: %v", len(g.members), lazy(func() any { return group }))
}

func (g *failoverGroup) eachProxy(do func(*testkafka.Proxy)) {
	for _, node := range g.cluster.NodeIDs() {
		do(g.cluster.Proxy(node))
	}
}

func (g *failoverGroup) coordinator() int32 {
	g.t.Helper()
	node := g.cluster.Coordinator(g.name)
	require.GreaterOrEqual(g.t, node, int32(0), "the group has no coordinator")
	return node
}

// restartBroker ends a broker, and starts it again once it leads nothing, so the group's coordinator is another broker by then.
// It returns when all replicas are in sync, so that Kafka itself loses nothing in the next restart.
func (g *failoverGroup) restartBroker(node int32, end func(node int32)) {
	g.t.Helper()
	end(node)
	g.awaitPartitions("another leader", func(p kadm.PartitionDetail) bool { return p.Leader >= 0 && p.Leader != node })
	g.cluster.Restart(node)
	g.awaitPartitions("all replicas in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == len(p.Replicas) })
}

func (g *failoverGroup) awaitPartitions(what string, condition func(kadm.PartitionDetail) bool) {
	g.t.Helper()
	require.Eventually(g.t, func() bool {
		topics, err := g.admin.ListTopicsWithInternal(g.t.Context())
		met := err == nil && topics.Has("__consumer_offsets")
		topics.EachPartition(func(p kadm.PartitionDetail) { met = met && condition(p) })
		return met
	}, waitTimeout, 200*time.Millisecond, "not every partition has %s", what)
}

// finishGroup checks each member's count of evictions against its log, stops the group and checks the deliveries.
func (g *failoverGroup) finishGroup() {
	g.t.Helper()
	var members []*process
	for name, p := range g.members {
		require.Len(g.t, p.evictions(), int(p.metric("delay_scheduler_group_evictions_total")), "evictions that %s has counted", name)
		members = append(members, p)
	}
	g.settle(failoverPartitions, 0, members...)
	g.finish(0, members...)
}
