package testkafka

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/fakebroker/fakecluster"
	"delay-scheduler/internal/testing/port"
)

// fakeSessionTimeout is the shortest session timeout that the embedded broker allows. Apache Kafka in tests has the same minimum.
const fakeSessionTimeout = "100" // ms

// FakeCluster is an embedded broker (kfake) in the test's process. kfake's methods, such as Fault and ControlKey,
// inject faults that a real broker cannot be made to produce.
//
// It does not limit the size of commit metadata, does not support LogAppendTime, and does not replicate.
type FakeCluster struct {
	*fakecluster.Cluster
	t       testing.TB
	adm     *admin
	proxies *proxies
}

// Fake starts an embedded broker, with one node by default, and stops it when the test ends. Each node is behind a Proxy. opts are
// kfake options, such as kfake.SeedTopics(4, "orders") or kfake.NumBrokers(3).
func Fake(t testing.TB, opts ...kfake.Opt) *FakeCluster {
	t.Helper()
	if os.Getenv(EnvOnlyReal) != "" {
		t.Skip(EnvOnlyReal + " is set")
	}
	fronts := &proxies{}
	cluster, err := fakecluster.New(append([]kfake.Opt{
		kfake.NumBrokers(1),
		kfake.BrokerConfigs(map[string]string{"group.min.session.timeout.ms": fakeSessionTimeout}),
		kfake.ListenFn(fronts.listen),
	}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() {
		cluster.Close()
		fronts.close()
	})
	adm, err := newAdmin(cluster.ListenAddrs(), everyNode, kgo.Dialer(fronts.dialPast))
	require.NoError(t, err)
	t.Cleanup(adm.close)
	return &FakeCluster{Cluster: cluster, t: t, adm: adm, proxies: fronts}
}

// Addrs returns the addresses for clients.
func (f *FakeCluster) Addrs() []string { return f.ListenAddrs() }

// Real returns false: this is not Apache Kafka.
func (f *FakeCluster) Real() bool { return false }

// CreateTopic creates a topic and waits until its partitions have leaders.
func (f *FakeCluster) CreateTopic(name string, partitions int, configs map[string]string) {
	f.t.Helper()
	f.ask(func(ctx context.Context) error { return f.adm.createTopic(ctx, name, partitions, configs) })
}

// CreateTopicOn makes a topic whose partition i is led by replicas[i][0].
func (f *FakeCluster) CreateTopicOn(name string, replicas [][]int32, configs map[string]string) {
	f.t.Helper()
	f.CreateTopic(name, len(replicas), configs)
	for partition, nodes := range replicas {
		require.NoError(f.t, f.MoveTopicPartition(name, int32(partition), nodes[0]))
	}
}

// DeleteTopic deletes a topic.
func (f *FakeCluster) DeleteTopic(name string) {
	f.t.Helper()
	f.ask(func(ctx context.Context) error { return f.adm.deleteTopic(ctx, name) })
}

// AddPartitions raises the topic's partition count to total.
func (f *FakeCluster) AddPartitions(name string, total int) {
	f.t.Helper()
	f.ask(func(ctx context.Context) error { return f.adm.addPartitions(ctx, name, total) })
}

// NodeIDs returns the ids of the current nodes.
func (f *FakeCluster) NodeIDs() []int32 {
	f.t.Helper()
	var ids []int32
	for id := range f.nodeAddrs() {
		ids = append(ids, id)
	}
	return ids
}

// Leader returns the node that leads the partition, or -1 if there is no such partition.
func (f *FakeCluster) Leader(topic string, partition int32) int32 {
	return f.LeaderFor(topic, partition)
}

// Coordinator returns the node that coordinates the group.
func (f *FakeCluster) Coordinator(group string) int32 { return f.CoordinatorFor(group) }

// MoveCoordinator makes another node the group's coordinator. Other groups may move too.
func (f *FakeCluster) MoveCoordinator(group string) {
	f.t.Helper()
	require.Greater(f.t, len(f.ListenAddrs()), 1, "one node has nobody to move a coordinator to")
	for before := f.CoordinatorFor(group); f.CoordinatorFor(group) == before; {
		f.RehashCoordinators()
	}
}

// Leaderless makes requests for the partition fail as if it had no leader, until undo is called.
func (f *FakeCluster) Leaderless(topic string, partition int32) (undo func()) {
	fault := func(err *kerr.Error, keys ...kmsg.Key) kfake.Fault {
		return kfake.Fault{Keys: keys, Topic: topic, Partitions: []int32{partition}, Err: err, Count: -1}
	}
	faults := f.Fault(
		fault(kerr.LeaderNotAvailable, kmsg.Metadata),
		fault(kerr.NotLeaderForPartition, kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets),
	)
	return faults.Remove
}

// Proxy returns the proxy in front of a node.
func (f *FakeCluster) Proxy(node int32) *Proxy {
	f.t.Helper()
	addr, ok := f.nodeAddrs()[node]
	require.True(f.t, ok, "there is no node %d", node)
	return f.proxies.at(addr)
}

// Freeze makes the node accept connections and requests and answer nothing.
func (f *FakeCluster) Freeze(node int32) {
	f.t.Helper()
	f.Proxy(node).Pause()
}

// Thaw undoes Freeze.
func (f *FakeCluster) Thaw(node int32) {
	f.t.Helper()
	f.Proxy(node).Resume()
}

func (f *FakeCluster) nodeAddrs() map[int32]string {
	f.t.Helper()
	addrs := make(map[int32]string)
	f.ask(func(ctx context.Context) error {
		// Send a request, because the client's cached list of brokers may be stale.
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, f.adm.client)
		if err != nil {
			return err
		}
		for _, broker := range metadata.Brokers {
			addrs[broker.NodeID] = net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port))
		}
		return nil
	})
	return addrs
}

func (f *FakeCluster) ask(do func(context.Context) error) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	require.NoError(f.t, do(ctx))
}

// proxies are the proxies in front of an embedded broker's nodes. Each node advertises its proxy's address as its
// own.
type proxies struct {
	mu   sync.Mutex // protects open
	open []*Proxy
}

func (p *proxies) listen(network, address string) (net.Listener, error) {
	if _, asked, _ := net.SplitHostPort(address); asked == "0" {
		var err error
		if address, err = port.Free(); err != nil {
			return nil, err
		}
	}
	listener, err := net.Listen(network, "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	proxy, err := openProxy(address, listener.Addr().String())
	if err != nil {
		_ = listener.Close() // The proxy's error is the one to report.
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = append(p.open, proxy)
	return fronted{listener, proxy}, nil
}

func (p *proxies) at(addr string) *Proxy {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, proxy := range p.open {
		if proxy.addr == addr {
			return proxy
		}
	}
	return nil
}

// dialPast connects directly to the node behind a proxy, so that injected faults do not affect admin requests.
func (p *proxies) dialPast(ctx context.Context, network, addr string) (net.Conn, error) {
	if proxy := p.at(addr); proxy != nil {
		addr = proxy.target
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func (p *proxies) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, proxy := range p.open {
		proxy.Close()
	}
}

// fronted is a node's listener behind a proxy. Its Addr method returns the proxy's address, which the node then advertises.
type fronted struct {
	net.Listener
	proxy *Proxy
}

// Addr returns the proxy's address.
func (f fronted) Addr() net.Addr {
	f.proxy.mu.Lock()
	defer f.proxy.mu.Unlock()
	return f.proxy.listener.Addr()
}

// Close closes the listener and its proxy's port, so that a removed node refuses connections.
func (f fronted) Close() error {
	f.proxy.Refuse()
	return f.Listener.Close()
}
