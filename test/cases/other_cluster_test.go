package cases

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// twoClusters is a member that knows its cluster by an alias, and another cluster with the same topic names.
type twoClusters struct {
	*verifier
	other   *testEnv
	alias   *testkafka.Proxy
	running *process
}

func newTwoClusters(t *testing.T, own, other testkafka.Broker, delivery string) *twoClusters {
	c := &twoClusters{verifier: newVerifier(t, own, delivery), other: newTestEnv(t, other), alias: testkafka.NewProxy(t, own.Addrs()[0])}
	c.addrs = c.alias.Addr()
	c.create("delay")
	c.other.name = c.name
	c.other.create("delay", "a", "dlq")
	c.running = c.member()
	c.send(1, 0)
	c.awaitAll("a")
	return c
}

// send writes n records that are due over the given time.
func (c *twoClusters) send(n int, over time.Duration) {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = c.delayed("a", 0, over*time.Duration(i+1)/time.Duration(n))
	}
	c.produce(records...)
}

func (c *twoClusters) repoint() { c.alias.Redirect(c.other.broker.Addrs()[0]) }

func (c *twoClusters) requireOtherUntouched() {
	c.t.Helper()
	admin := testkafka.Admin(c.t, c.other.broker)
	ends, err := admin.ListEndOffsets(c.t.Context(), c.topic("a"))
	require.NoError(c.t, err)
	require.Zero(c.t, ends[c.topic("a")][0].Offset, "records in the other cluster")
	topics, err := admin.ListTopicsWithInternal(c.t.Context())
	require.NoError(c.t, err)
	require.NotContains(c.t, topics, c.progressTopic())
	require.NotContains(c.t, topics, "__"+c.name+"-status")
	groups, err := admin.ListGroups(c.t.Context())
	require.NoError(c.t, err)
	require.NotContains(c.t, groups, c.name)
}

func clusterID(t *testing.T, b testkafka.Broker) string {
	m, err := testkafka.Admin(t, b).BrokerMetadata(t.Context())
	require.NoError(t, err)
	return m.Cluster
}

func TestProcessBelongsToOneCluster(t *testing.T) {
	t.Parallel()
	other := testkafka.Need(t)
	own := testkafka.Start(t, testkafka.WithProxy())
	for name, test := range map[string]func(*testing.T, *testkafka.Proxy, []*twoClusters){
		"the alias is repointed":         aliasIsRepointed,
		"the own cluster returns":        ownClusterReturns,
		"only the other cluster answers": onlyOtherClusterAnswers,
	} {
		t.Run(name, func(t *testing.T) {
			defer own.Proxy(0).Resume()
			test(t, own.Proxy(0), []*twoClusters{newTwoClusters(t, own, other, atLeastOnce), newTwoClusters(t, own, other, exactlyOnce)})
		})
	}
}

func aliasIsRepointed(t *testing.T, _ *testkafka.Proxy, modes []*twoClusters) {
	for _, c := range modes {
		c.send(40, 4*time.Second)
		c.await(2, "a")
		c.repoint()
	}
	for _, c := range modes {
		c.settle(1, 0, c.running)
		c.requireOtherUntouched()
		c.awaitAll("a")
		c.finish(0, c.running)
		require.Empty(t, c.duplicates())
	}
}

func ownClusterReturns(t *testing.T, broker *testkafka.Proxy, modes []*twoClusters) {
	for _, c := range modes {
		c.send(40, 4*time.Second)
		c.repoint()
	}
	broker.Refuse()
	for _, c := range modes {
		c.running.awaitDegraded("other_cluster", true)
	}
	broker.Resume()
	for _, c := range modes {
		c.awaitAll("a")
		c.finish(0, c.running)
		c.requireOtherUntouched()
		require.Empty(t, c.duplicates())
	}
}

func onlyOtherClusterAnswers(t *testing.T, broker *testkafka.Proxy, modes []*twoClusters) {
	first := modes[0]
	ids := []string{clusterID(t, first.broker), clusterID(t, first.other.broker)}
	dlq := &dlqEnv{testEnv: first.testEnv, config: fmt.Sprintf("dead_letters: {topics: [%s], data_dir: %s}", first.topic("dlq"), t.TempDir())}
	processes := []*process{dlq.read()}
	for _, c := range modes {
		processes = append(processes, c.running)
		c.send(40, 4*time.Second)
		c.repoint()
	}
	began := time.Now()
	broker.Refuse()
	for _, p := range processes {
		p.awaitDegraded("other_cluster", true)
		require.Eventually(t, func() bool { return p.get("/readyz", nil) == http.StatusServiceUnavailable }, waitTimeout, 100*time.Millisecond)
	}
	for _, p := range processes {
		require.Eventually(t, func() bool { return !p.Running() }, waitTimeout, 100*time.Millisecond)
		t.Logf("exited after %v", time.Since(began))
		require.GreaterOrEqual(t, time.Since(began), time.Minute)
		require.EqualError(t, p.Wait(), "exit status 1")
		require.Regexp(t, fmt.Sprintf(`only another cluster .*%q.*%q.*\n*$`, ids[1], ids[0]), p.Output())
	}
	for _, c := range modes {
		c.requireOtherUntouched()
		restarted := c.member()
		c.other.produce(c.other.later("a", 0))
		c.other.arrived("a", 1, waitTimeout)
		restarted.stop()
	}
}

// The other cluster answers at the address of the member's only broker, so every kind of connection reaches it.
func TestOtherClusterAtABrokersAddressIsOnlyAskedForItsID(t *testing.T) {
	t.Parallel()
	foreign := testkafka.Need(t)
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			var requests sync.Map
			other := testkafka.NewProxy(t, foreign.Addrs()[0])
			other.Play(&testkafka.Service{Before: func(r kmsg.Request) error {
				m, isMetadata := r.(*kmsg.MetadataRequest)
				asksForID := isMetadata && len(m.Topics) == 1 && *m.Topics[0].Topic == "__consumer_offsets"
				if !asksForID {
					requests.Store(kmsg.NameForKey(r.Key()), true)
				}
				return nil
			}})
			own := testkafka.Fake(t)
			w := newTestEnv(t, own)
			w.create("delay", "a", "dlq")
			p := w.start("delivery: " + delivery)
			w.produce(w.later("a", 0), w.later("a", 2000))
			testkafka.ReadAll(t, own, w.topic("a"), 1, waitTimeout)

			undo := own.Proxy(0).Redirect(other.Addr())
			p.awaitDegraded("other_cluster", true)
			p.awaitDegraded("lease", true)
			undo()

			w.produce(w.later("a", 0))
			require.Len(t, testkafka.ReadOn(t, own, w.topic("a"), 3, waitTimeout, time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted())), 3)
			p.awaitDegraded("other_cluster", false)
			for name := range requests.Range {
				require.Equal(t, "ApiVersions", name)
			}
		})
	}
}
