package testkafka

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testproc"
)

// Cluster is a test's handle on a running Apache Kafka.
type Cluster struct {
	t       testing.TB
	server  *Server // nil if another process started the broker
	addrs   []string
	version string

	mu  sync.Mutex // protects adm
	adm *admin     // nil until it is needed
}

// Start starts Apache Kafka for this test alone, and stops it at the test's end. If the test failed, it logs
// the nodes' output. Without Java it skips the test and lists it in the run's report of skipped tests.
// Clusters of several nodes run one at a time; see testproc.Exclusive.
func Start(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	s, err := newSettings(opts)
	require.NoError(t, err)
	needLaunch(t, s.version)
	if s.brokers > 1 {
		testproc.Exclusive(t)
	}
	server, err := Launch(opts...)
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(server.Output(100))
		}
		if err := server.Close(); err != nil {
			t.Errorf("stop the broker: %v", err)
		}
	})
	return newCluster(t, server, server.Addrs(), server.Version())
}

func newCluster(t testing.TB, server *Server, addrs []string, version string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, server: server, addrs: addrs, version: version}
	c.requireVersion()
	return c
}

// Addrs returns the addresses for clients. With WithProxy they are those of the proxies.
func (c *Cluster) Addrs() []string { return c.addrs }

// Version is the version of Apache Kafka that runs.
func (c *Cluster) Version() string { return c.version }

// Real returns true: this is Apache Kafka.
func (c *Cluster) Real() bool { return true }

// CreateTopic creates a topic with a replica on every node. On a shared broker it is deleted at the test's end.
func (c *Cluster) CreateTopic(name string, partitions int, configs map[string]string) {
	c.t.Helper()
	c.ask(func(ctx context.Context, a *admin) error { return a.createTopic(ctx, name, partitions, configs) })
	c.deleteAfterwards(name)
	c.awaitLeaders(name)
}

// CreateTopicOn places partition i on the nodes replicas[i], the leader first.
func (c *Cluster) CreateTopicOn(name string, replicas [][]int32, configs map[string]string) {
	c.t.Helper()
	c.ask(func(ctx context.Context, a *admin) error { return a.createTopicOn(ctx, name, replicas, configs) })
	c.deleteAfterwards(name)
	c.awaitLeaders(name)
}

func (c *Cluster) awaitLeaders(name string) {
	c.t.Helper()
	c.ask(func(ctx context.Context, a *admin) error { return a.awaitLeaders(ctx, name) })
}

// deleteAfterwards deletes a topic of a shared broker at the test's end, so that the broker does not accumulate
// open files.
func (c *Cluster) deleteAfterwards(name string) {
	if c.isOwn() {
		return
	}
	c.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
		defer cancel()
		a, err := newAdmin(c.adminAddrs(), c.alive, c.adminOpts()...)
		if err != nil {
			return
		}
		defer a.close()
		_, _ = a.DeleteTopic(ctx, name) // The test may have deleted the topic, and a leftover does no harm.
	})
}

// DeleteTopic deletes a topic.
func (c *Cluster) DeleteTopic(name string) {
	c.t.Helper()
	c.ask(func(ctx context.Context, a *admin) error { return a.deleteTopic(ctx, name) })
}

// AddPartitions raises the topic's partition count to total.
func (c *Cluster) AddPartitions(name string, total int) {
	c.t.Helper()
	c.ask(func(ctx context.Context, a *admin) error { return a.addPartitions(ctx, name, total) })
	c.awaitLeaders(name)
}

// Leader returns the node that leads the partition, or -1 if there is none.
func (c *Cluster) Leader(topic string, partition int32) (node int32) {
	c.t.Helper()
	c.ask(func(ctx context.Context, a *admin) (err error) {
		node, err = a.leader(ctx, topic, partition)
		return err
	})
	return node
}

// Coordinator returns the node that coordinates the group, or -1 if there is none.
func (c *Cluster) Coordinator(group string) (node int32) {
	c.t.Helper()
	c.ask(func(ctx context.Context, a *admin) (err error) {
		node, err = a.coordinator(ctx, group)
		return err
	})
	return node
}

// ask runs an admin operation, bypassing the proxies, and fails the test on an error.
func (c *Cluster) ask(do func(context.Context, *admin) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	require.NoError(c.t, do(ctx, c.admin()))
}

func (c *Cluster) admin() *admin {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.adm == nil {
		a, err := newAdmin(c.adminAddrs(), c.alive, c.adminOpts()...)
		require.NoError(c.t, err)
		c.t.Cleanup(a.close)
		c.adm = a
	}
	return c.adm
}

func (c *Cluster) adminAddrs() []string {
	if c.server == nil {
		return c.addrs
	}
	return c.server.InternalAddrs()
}

func (c *Cluster) adminOpts() []kgo.Opt {
	if c.server == nil {
		return nil
	}
	return c.server.harnessOpts()
}

// clientOpts returns the options with which this package's clients reach a secured cluster: the internal listener
// and the super user.
func (c *Cluster) clientOpts() []kgo.Opt {
	if c.server == nil || c.server.secrets == nil {
		return nil
	}
	return append(c.adminOpts(), kgo.SeedBrokers(c.adminAddrs()...))
}

func (c *Cluster) alive(i int) bool { return c.server == nil || c.server.nodes[i].alive() }

func (c *Cluster) isOwn() bool { return c.server != nil && !isShared(c.server) }

// NodeIDs returns the ids of all nodes, including stopped ones.
func (c *Cluster) NodeIDs() []int32 {
	c.t.Helper()
	var ids []int32
	for _, n := range c.own().nodes {
		ids = append(ids, n.id)
	}
	return ids
}

// Proxy returns the proxy in front of a node. It needs WithProxy.
func (c *Cluster) Proxy(node int32) *Proxy {
	c.t.Helper()
	p := c.node(node).proxy
	require.NotNil(c.t, p, "the cluster was started without WithProxy")
	return p
}

// Kill ends the node with SIGKILL.
func (c *Cluster) Kill(node int32) {
	c.t.Helper()
	c.node(node).kill()
}

// Terminate stops the node gracefully and waits for its exit.
func (c *Cluster) Terminate(node int32) {
	c.t.Helper()
	require.NoError(c.t, c.node(node).terminate(terminateTimeout))
}

// Restart starts nodes again on their old data and ports, and waits until they serve. It first kills those that
// still run. If the quorum was lost, pass enough nodes in one call to restore it.
func (c *Cluster) Restart(nodes ...int32) {
	c.t.Helper()
	var again []*node
	for _, id := range nodes {
		again = append(again, c.node(id))
	}
	require.NoError(c.t, c.server.restart(again...))
}

// Freeze suspends the node with SIGSTOP: the kernel still accepts connections and requests
// for it, and nothing is answered.
func (c *Cluster) Freeze(node int32) {
	c.t.Helper()
	c.node(node).freeze()
}

// Thaw resumes a node after Freeze, with SIGCONT.
func (c *Cluster) Thaw(node int32) {
	c.t.Helper()
	c.node(node).thaw()
}

// own returns the server for fault injection. It fails the test if other tests share the broker, because faults would disturb
// those tests.
func (c *Cluster) own() *Server {
	c.t.Helper()
	require.True(c.t, c.isOwn(), "a shared broker is not this test's to hurt: use Start")
	return c.server
}

func (c *Cluster) node(id int32) *node {
	c.t.Helper()
	nodes := c.own().nodes
	require.True(c.t, id >= 0 && int(id) < len(nodes), "node %d of %d", id, len(nodes))
	return nodes[id]
}
