package group

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/wait"
	"delay-scheduler/kafka/internal/connection"
)

const (
	// findCoordinatorTimeout is how long one look for the coordinator may take. The
	// library asks again, as often as the configuration lets it.
	findCoordinatorTimeout = 5 * time.Second
	// missingTopicGrace is how long the answer to a join waits for topics that were
	// there a moment ago and now seem gone.
	missingTopicGrace = time.Second
	// probeEvery is how often the coordinator is checked while it keeps us waiting.
	probeEvery = 2 * time.Second
)

// saramaClient is the client that the library's consumer group sees. The group wants
// to know of every topic, partition and leader before it joins, and gives up at the
// first that is missing; we only want it to share out partitions. So this client
// answers from what is known:
//
//   - a topic that does not exist has no partitions, and that is no error;
//   - no partition is ever readable, so claims are held and never consumed: no look-up
//     of offsets or leaders, no fetch, no goroutines but one that waits;
//   - the coordinator is looked for with backoff, again and again, so that losing its
//     connection, or its broker, does not end the session as long as the broker
//     side keeps it.
//
// What it does not answer itself goes to a client of the library that holds no
// metadata and no connection.
type saramaClient struct {
	sarama.Client

	config      *sarama.Config
	lookup      *connection.Lookup
	coordinator *connection.Coordinator
	strategy    *strategy
	// onError is told what goes wrong with brokers, and nil when it is over.
	onError func(error)
	// onNewGeneration is called as soon as it is known that the group has another generation.
	onNewGeneration func()

	mu      sync.Mutex      // guards what follows
	attempt context.Context //nolint:containedctx // the library's interface has no context; this one ends waits in it
	cancel  context.CancelFunc
	known   map[string]connection.TopicState
	planned map[string]int // partitions that we, as the group's leader, have shared out; nil: we are not
}

// newSaramaClient makes a client that has no connection yet.
func newSaramaClient(o connection.Options, config *sarama.Config, group string, onError func(error), moved func()) (*saramaClient, error) {
	c := &saramaClient{config: config, onError: onError, onNewGeneration: moved, known: map[string]connection.TopicState{}}
	c.strategy = &strategy{BalanceStrategy: sarama.NewBalanceStrategySticky(), client: c}
	config.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{c.strategy}
	var err error
	if c.Client, err = sarama.NewClient(o.Brokers, config); err != nil {
		return nil, err
	}
	c.lookup = connection.NewLookup(o.Config("group"), o.Brokers)
	c.coordinator = &connection.Coordinator{Config: config, Key: group, Lookup: c.lookup}
	c.attempt, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// begin opens a new attempt to join: waits are possible (again) until interrupt ends
// them, and the coordinator may take as long as a rebalance takes.
func (c *saramaClient) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
	c.attempt, c.cancel = context.WithCancel(context.Background())
	c.planned = nil
	c.coordinator.SetReadTimeout(0)
}

// interrupt ends everything that waits for a broker, also a JoinGroup.
func (c *saramaClient) interrupt() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.coordinator.Abort()
}

func (c *saramaClient) attemptContext() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.attempt
}

// report passes on what goes wrong, unless it is our own doing.
func (c *saramaClient) report(err error) {
	if err == nil || c.attemptContext().Err() == nil {
		c.onError(err)
	}
}

// Coordinator gives a connection to the group's coordinator that was good a moment ago.
func (c *saramaClient) Coordinator(string) (*sarama.Broker, error) {
	ctx, cancel := context.WithTimeout(c.attemptContext(), findCoordinatorTimeout)
	defer cancel()
	for backoff := 50 * time.Millisecond; ; backoff = min(2*backoff, time.Second) {
		link, err := c.coordinator.Connect(ctx)
		if err == nil {
			c.report(nil)
			return link.Broker, nil
		}
		c.report(err)
		if !wait.Sleep(ctx, backoff) {
			return nil, err
		}
	}
}

// RefreshCoordinator looks the coordinator up again.
func (c *saramaClient) RefreshCoordinator(string) error {
	ctx, cancel := context.WithTimeout(c.attemptContext(), findCoordinatorTimeout)
	defer cancel()
	err := c.coordinator.Refresh(ctx)
	if err != nil {
		c.report(err)
	}
	return err
}

// RefreshMetadata reads which partitions the topics have. Only when no broker answers
// and a topic has never been heard of it is an error: sharing out what is not known
// would take everything from everybody.
func (c *saramaClient) RefreshMetadata(topics ...string) error {
	ctx, cancel := context.WithTimeout(c.attemptContext(), missingTopicGrace+2*connection.LookupTimeout)
	defer cancel()
	deadline := time.Now().Add(missingTopicGrace)
	for backoff := 100 * time.Millisecond; ; backoff *= 2 {
		states, err := c.lookup.Topics(ctx, topics...)
		if err == nil {
			// A broker that has just started may not have heard of every topic.
			late := time.Now().Add(backoff).After(deadline)
			if c.update(topics, states, late) {
				return nil
			}
			c.lookup.Rotate()
		} else {
			c.report(err)
			if time.Now().Add(backoff).After(deadline) || ctx.Err() != nil {
				if name, ok := c.firstUnknown(topics); ok {
					return fmt.Errorf("nothing is known of topic %q: %w", name, err)
				}
				return nil
			}
		}
		wait.Sleep(ctx, backoff)
	}
}

// update takes an answer. Unless forced it refuses one in which a topic that had
// partitions has none.
func (c *saramaClient) update(topics []string, states map[string]connection.TopicState, force bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range topics {
		if !force && len(c.known[name].Partitions) > 0 && len(states[name].Partitions) == 0 {
			return false
		}
	}
	for _, name := range topics {
		c.known[name] = states[name]
	}
	return true
}

func (c *saramaClient) firstUnknown(topics []string) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range topics {
		if _, ok := c.known[name]; !ok {
			return name, true
		}
	}
	return "", false
}

// Partitions gives what is known to exist, with or without a leader.
func (c *saramaClient) Partitions(topic string) ([]int32, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.known[topic].Partitions), nil
}

// WritablePartitions is Partitions: leaders are not our concern.
func (c *saramaClient) WritablePartitions(topic string) ([]int32, error) { return c.Partitions(topic) }

// Topics are those that were asked for.
func (c *saramaClient) Topics() ([]string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := make([]string, 0, len(c.known))
	for name := range c.known {
		names = append(names, name)
	}
	return names, nil
}

// Config is the consumer group's.
func (c *saramaClient) Config() *sarama.Config { return c.config }

// PartitionNotReadable keeps the library from consuming what it claims: a claim then
// waits until the session ends.
func (c *saramaClient) PartitionNotReadable(string, int32) bool { return true }

// GetOffset lets any start position be valid. Nothing is read from it.
func (c *saramaClient) GetOffset(_ string, _ int32, at int64) (int64, error) {
	if at == sarama.OffsetNewest {
		return math.MaxInt64, nil
	}
	return 0, nil
}

// LeaderAndEpoch gives a broker that is never connected.
func (c *saramaClient) LeaderAndEpoch(string, int32) (*sarama.Broker, int32, error) {
	return unconnectedBroker, -1, nil
}

// Leader gives a broker that is never connected.
func (c *saramaClient) Leader(string, int32) (*sarama.Broker, error) { return unconnectedBroker, nil }

var unconnectedBroker = sarama.NewBroker("never.dialled:0")

// Close ends the connections. The consumer group never calls it.
func (c *saramaClient) Close() error {
	c.interrupt()
	c.coordinator.Close()
	c.lookup.Close()
	return c.Client.Close()
}

// probeCoordinator checks, while ctx lasts and we wait for a join, that the coordinator is
// alive: a JoinGroup may rightly be left unanswered for a minute, so a broker that has
// died without a word would not be noticed otherwise.
func (c *saramaClient) probeCoordinator(ctx context.Context, waiting func() bool) {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for failed := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		addr := c.coordinator.Addr()
		if addr == "" || !waiting() {
			failed = 0
			continue
		}
		probe := connection.NewLink(c.config, addr)
		stop := context.AfterFunc(ctx, probe.Abort)
		err := probe.Open(connection.ConnectTimeout)
		stop()
		probe.Close()
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			failed = 0
			continue
		}
		if failed++; failed == 2 {
			c.report(fmt.Errorf("the group coordinator does not answer: %w", err))
			c.coordinator.Abort()
			failed = 0
		}
	}
}

// strategy is the library's assignor, and tells the client how far a join has come.
type strategy struct {
	sarama.BalanceStrategy
	client    *saramaClient
	announced announcement
	assigned  []byte // the assignor's user data from the last assignment
}

// SubscriptionUserData implements sarama.SubscriptionUserDataBalanceStrategy.
func (s *strategy) SubscriptionUserData([]string) ([]byte, error) {
	return s.announced.addTo(s.assigned), nil
}

// Plan is asked of the group's leader only. No other member has its part before the
// leader has dealt.
func (s *strategy) Plan(members map[string]sarama.ConsumerGroupMemberMetadata, topics map[string][]int32) (sarama.BalanceStrategyPlan, error) {
	s.client.onNewGeneration()
	s.client.setPlanned(topics)
	return s.BalanceStrategy.Plan(members, topics)
}

// OnAssignment is called when a join is over: from here on every answer is due at once.
func (s *strategy) OnAssignment(a *sarama.ConsumerGroupMemberAssignment, _ int32) {
	s.assigned = slices.Clone(a.UserData)
	s.client.onNewGeneration()
	s.client.joined()
}

func (c *saramaClient) setPlanned(topics map[string][]int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.planned = make(map[string]int, len(topics))
	for name, partitions := range topics {
		c.planned[name] = len(partitions)
	}
}

// plannedCounts is what we have shared out as the leader of the present generation; nil if
// we are not.
func (c *saramaClient) plannedCounts() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.planned
}

// joined shortens the patience with the coordinator to what keeps the session alive.
func (c *saramaClient) joined() {
	c.coordinator.SetReadTimeout(c.config.Consumer.Group.Session.Timeout / 3)
}
