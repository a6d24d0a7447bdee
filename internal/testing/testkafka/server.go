package testkafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"delay-scheduler/internal/testing/testproc"
)

// Server is a running Apache Kafka that is independent of any test. Start and Shared wrap it in a Cluster, and
// programs such as the benchmark use it directly.
type Server struct {
	distribution *distribution
	settings     settings
	nodes        []*node
	zooKeeper    *zooKeeper // nil with KRaft
	workdir      *testproc.Workdir
	secrets      *secrets // nil: nothing is secured
	closeOnce    sync.Once
}

// startTimeout limits a cluster's start. A start takes 2 s on an idle machine, but can take over 90 s while other three-node
// clusters are running.
const startTimeout = 5 * time.Minute

// Launch starts Apache Kafka and waits until it serves.
func Launch(opts ...Option) (*Server, error) {
	s, err := newSettings(opts)
	if err != nil {
		return nil, err
	}
	d, err := fetchDistribution(s.version)
	if err != nil {
		return nil, err
	}
	return launchOn(d, s, func(n *node) error { return n.start(d, s) })
}

// launchAttempts is how often a start is tried, each time with new ports, if another process takes a port first.
const launchAttempts = 3

func launchOn(d *distribution, s settings, start func(*node) error) (*Server, error) {
	for attempt := 1; ; attempt++ {
		server, err := newServer(d, s)
		if err != nil {
			return nil, err
		}
		if err = server.startAll(start); err == nil {
			return server, nil
		}
		taken := server.addressTaken()
		err = errors.Join(fmt.Errorf("start Apache Kafka %s: %w\n%s", s.version, err, server.Output(100)), server.Close())
		if !taken || attempt == launchAttempts {
			return nil, err
		}
	}
}

func newServer(d *distribution, s settings) (*Server, error) {
	dir, err := testproc.NewWorkdir("delay-scheduler-kafka-")
	if err != nil {
		return nil, err
	}
	server := &Server{distribution: d, settings: s, workdir: dir}
	if s.secured {
		if server.secrets, err = newSecrets(); err != nil {
			return nil, errors.Join(err, server.Close())
		}
	}
	if usesZooKeeper(s.version) {
		if server.zooKeeper, err = newZooKeeper(dir.Path); err != nil {
			return nil, errors.Join(err, server.Close())
		}
	}
	for id := range s.brokers {
		n, err := newNode(int32(id), dir.Path, s)
		if err != nil {
			return nil, errors.Join(err, server.Close())
		}
		if server.zooKeeper != nil {
			n.zooKeeper = server.zooKeeper.addr
		}
		server.nodes = append(server.nodes, n)
	}
	clusterID := newUUID()
	for _, n := range server.nodes {
		if err := n.prepare(d, s, server.secrets, clusterID, server.nodes); err != nil {
			return nil, errors.Join(err, server.Close())
		}
	}
	return server, nil
}

func (s *Server) startAll(start func(*node) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	if s.zooKeeper != nil {
		if err := s.zooKeeper.start(ctx, s.distribution, s.settings); err != nil {
			return err
		}
	}
	for _, n := range s.nodes {
		if err := start(n); err != nil {
			return err
		}
	}
	if err := s.ready(ctx, s.nodes...); err != nil {
		return err
	}
	return s.addUsers(ctx)
}

// addUsers sets the SCRAM passwords of a secured cluster's users. Their PLAIN passwords are in server.properties.
func (s *Server) addUsers(ctx context.Context) error {
	if s.secrets == nil || len(s.settings.users) == 0 {
		return nil
	}
	a, err := newAdmin(s.InternalAddrs(), everyNode, s.harnessOpts()...)
	if err != nil {
		return err
	}
	defer a.close()
	for name, password := range s.settings.users {
		if err := a.setPassword(ctx, name, password); err != nil {
			return err
		}
	}
	return nil
}

// Addrs returns the addresses for clients.
func (s *Server) Addrs() []string {
	var addrs []string
	for _, n := range s.nodes {
		addrs = append(addrs, n.addr())
	}
	return addrs
}

// ListenerAddrs returns the addresses of a listener that WithListener added, or nil if there is none with that
// name.
func (s *Server) ListenerAddrs(name string) []string {
	var addrs []string
	for _, n := range s.nodes {
		if addr, ok := n.others[name]; ok {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// AuthorityPEM returns the certificate of the CA that signed the brokers' certificates, or nil without a security
// option.
func (s *Server) AuthorityPEM() []byte {
	if s.secrets == nil {
		return nil
	}
	return s.secrets.authority.PEM()
}

// Version is the version of Apache Kafka that runs.
func (s *Server) Version() string { return s.settings.version }

// Pid is the process id of the first node.
func (s *Server) Pid() int { return s.nodes[0].process.Pid() }

// Close kills every node, waits, and removes the data. It may be called again.
func (s *Server) Close() error {
	var err error
	s.closeOnce.Do(func() {
		for _, n := range s.nodes {
			n.close()
		}
		if s.zooKeeper != nil {
			s.zooKeeper.close()
		}
		err = s.workdir.Remove()
	})
	return err
}

// Output returns the last lines of each node's output, and of ZooKeeper's.
func (s *Server) Output(lines int) string {
	var b strings.Builder
	for _, n := range s.nodes {
		fmt.Fprintf(&b, "--- node %d, the last %d lines:\n%s\n", n.id, lines, n.tail(lines))
	}
	if s.zooKeeper != nil {
		fmt.Fprintf(&b, "--- ZooKeeper, the last %d lines:\n%s\n", lines, tailFile(s.zooKeeper.outputFile(), lines))
	}
	return b.String()
}

// InternalAddrs returns the addresses of the internal listener, which bypasses the proxies and the clients'
// security.
func (s *Server) InternalAddrs() []string {
	var addrs []string
	for _, n := range s.nodes {
		addrs = append(addrs, n.internal)
	}
	return addrs
}

// addressTaken reports whether the start failed because another process took a port first.
func (s *Server) addressTaken() bool {
	return strings.Contains(s.Output(200), "Address already in use")
}

func (s *Server) runningNodes() int {
	running := 0
	for _, n := range s.nodes {
		if n.running() {
			running++
		}
	}
	return running
}

// Proxy returns the proxy in front of a node, or nil without WithProxy.
func (s *Server) Proxy(node int) *Proxy { return s.nodes[node].proxy }

// Terminate stops the node gracefully. If the stop takes too long, Terminate kills the node and returns an error.
func (s *Server) Terminate(node int) error { return s.nodes[node].terminate(terminateTimeout) }

// Kill crashes the node.
func (s *Server) Kill(node int) { s.nodes[node].kill() }

// Restart kills the node if it runs, starts it on its old data and ports, and waits until it serves.
func (s *Server) Restart(node int) error { return s.restart(s.nodes[node]) }

// restart kills the nodes, starts them on their old data and ports, and waits until they serve. It starts all
// before it waits, because a lost quorum needs several nodes to return.
func (s *Server) restart(nodes ...*node) error {
	if s.zooKeeper != nil {
		// The killed broker's session would keep its id taken.
		return fmt.Errorf("restart Kafka %s: not supported with ZooKeeper, use 3.3 or later", s.settings.version)
	}
	for _, n := range nodes {
		n.kill()
		if err := n.start(s.distribution, s.settings); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	if err := s.ready(ctx, nodes...); err != nil {
		return fmt.Errorf("restart: %w\n%s", err, s.Output(100))
	}
	return nil
}
