package group

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// findCoordinatorTimeout bounds one search for the coordinator. sarama starts another if it fails.
	findCoordinatorTimeout = 5 * time.Second
	// missingTopicGrace is how long a join waits for a previously known topic to reappear in the metadata before it accepts
	// that the topic is gone.
	missingTopicGrace = time.Second
	// probeEvery is how often a joining member checks that the group coordinator still answers.
	probeEvery = 2 * time.Second
)

// saramaClient implements sarama.Client for sarama's consumer group. We replace sarama's own client because it fails the join if a
// single topic or leader is missing. Methods that are not overridden go to an embedded client without metadata or connections.
type saramaClient struct {
	sarama.Client

	config      *sarama.Config
	handle      *connection.Handle
	coordinator *connection.Coordinator
	strategy    *strategy
	// onError is called with each broker error, and with nil when the brokers respond again.
	onError func(error)
	// onNewGeneration is called as soon as a join shows that the group has a new generation, before sarama calls Setup.
	onNewGeneration func()

	mu      sync.Mutex      // guards the fields below
	attempt context.Context //nolint:containedctx // sarama.Client has no contexts; this one cancels its waits
	cancel  context.CancelFunc
	known   map[string]connection.TopicState
	planned map[string]int // if this member is the group leader: how many partitions of each topic it assigned
}

func newSaramaClient(o connection.Options, config *sarama.Config, group string, onError func(error), moved func()) (*saramaClient, error) {
	c := &saramaClient{config: config, onError: onError, onNewGeneration: moved, known: map[string]connection.TopicState{}}
	c.strategy = &strategy{BalanceStrategy: sarama.NewBalanceStrategySticky(), client: c}
	config.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{c.strategy}
	var err error
	if c.Client, err = sarama.NewClient(o.Brokers, config); err != nil {
		return nil, err
	}
	c.handle = o.Open(connection.Delivery)
	c.coordinator = &connection.Coordinator{Handle: c.handle, Key: group, Own: config}
	c.attempt, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// begin prepares for an attempt to join the group: it creates the attempt's context and restores the long read timeout for JoinGroup.
func (c *saramaClient) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
	c.attempt, c.cancel = context.WithCancel(context.Background())
	c.planned = nil
	c.strategy.claims = nil
	c.coordinator.SetReadTimeout(0)
}

// interrupt cancels every wait for a broker, including JoinGroup.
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

// report passes a broker error, or nil for a recovery, to the onError callback. It drops errors caused by our own cancellation.
func (c *saramaClient) report(err error) {
	if err == nil || c.attemptContext().Err() == nil {
		c.onError(err)
	}
}

// Coordinator returns a connection to the group coordinator. It retries for a few seconds if none can be opened.
func (c *saramaClient) Coordinator(string) (*sarama.Broker, error) {
	retries, stop := context.WithTimeout(c.attemptContext(), findCoordinatorTimeout)
	defer stop()
	// Allow time to open two connections, even beyond the retry timeout: one to any broker, and one to the coordinator.
	ctx, cancel := connection.WithOpenTimeout(c.attemptContext(), c.config, findCoordinatorTimeout, 2)
	defer cancel()
	for tries := 0; ; tries++ {
		link, err := c.coordinator.Connect(ctx)
		if err == nil {
			c.report(nil)
			return link.Broker, nil
		}
		c.report(err)
		if !wait.Sleep(retries, wait.Backoff(50*time.Millisecond, time.Second, tries)) {
			return nil, err
		}
	}
}

func (c *saramaClient) RefreshCoordinator(string) error {
	ctx, cancel := connection.WithOpenTimeout(c.attemptContext(), c.config, findCoordinatorTimeout, 1)
	defer cancel()
	err := c.coordinator.Refresh(ctx)
	if err != nil {
		c.report(err)
	}
	return err
}

// RefreshMetadata updates the cached metadata of the topics. If no broker responds, it keeps the cache, and fails only if a topic
// is not cached. An assignment computed without that topic would take all of its partitions away from their owners.
func (c *saramaClient) RefreshMetadata(topics ...string) error {
	ctx, cancel := connection.WithOpenTimeout(c.attemptContext(), c.config, missingTopicGrace+2*connection.LookupTimeout, 1)
	defer cancel()
	deadline := time.Now().Add(missingTopicGrace)
	for tries := 0; ; tries++ {
		backoff := wait.Backoff(100*time.Millisecond, missingTopicGrace, tries)
		states, err := c.handle.Topics(ctx, topics...)
		if err == nil {
			// A broker that has just started may not know every topic. So accept a response that lacks a known topic only on the
			// last try.
			late := time.Now().Add(backoff).After(deadline)
			if c.update(topics, states, late) {
				return nil
			}
			c.handle.Rotate()
		} else {
			c.report(err)
			if time.Now().Add(backoff).After(deadline) || ctx.Err() != nil {
				if name, ok := c.firstUnknown(topics); ok {
					return fmt.Errorf("no metadata for topic %q: %w", name, err)
				}
				return nil
			}
		}
		wait.Sleep(ctx, backoff)
	}
}

// update caches the topics' metadata and reports whether it did. Unless force is set, it rejects a response
// in which a known topic is missing.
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

// Partitions returns a topic's cached partitions, including those without a leader.
func (c *saramaClient) Partitions(topic string) ([]int32, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.known[topic].Partitions), nil
}

func (c *saramaClient) WritablePartitions(topic string) ([]int32, error) { return c.Partitions(topic) }

func (c *saramaClient) Topics() ([]string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.known)), nil
}

func (c *saramaClient) Config() *sarama.Config { return c.config }

// PartitionNotReadable always returns true, so that sarama's consumer group never fetches records, even if it is given a partition.
func (c *saramaClient) PartitionNotReadable(string, int32) bool { return true }

// GetOffset returns the widest possible log bounds, so that sarama accepts any start offset. sarama never fetches from that
// offset.
func (c *saramaClient) GetOffset(_ string, _ int32, at int64) (int64, error) {
	if at == sarama.OffsetNewest {
		return math.MaxInt64, nil
	}
	return 0, nil
}

func (c *saramaClient) LeaderAndEpoch(string, int32) (*sarama.Broker, int32, error) {
	return unconnectedBroker, -1, nil
}

func (c *saramaClient) Leader(string, int32) (*sarama.Broker, error) { return unconnectedBroker, nil }

var unconnectedBroker = sarama.NewBroker("never.dialled:0")

// Close closes the connections. Group.Run calls it; sarama's consumer group does not.
func (c *saramaClient) Close() error {
	c.interrupt()
	c.coordinator.Close()
	c.handle.Close()
	return c.Client.Close()
}

// probeCoordinator asks the coordinator on another connection, periodically during a join, to detect one that died without
// closing the connection. A timeout on JoinGroup cannot do that, because JoinGroup may normally block for a
// minute.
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
		_, err := c.handle.Versions(ctx, addr)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			failed = 0
			continue
		}
		failed++
		if failed == 2 {
			c.report(fmt.Errorf("the group coordinator does not answer: %w", err))
			c.coordinator.Abort()
			failed = 0
		}
	}
}

// strategy wraps sarama's assignor to observe the progress of a join, and to adjust its plan.
type strategy struct {
	sarama.BalanceStrategy
	client     *saramaClient
	announced  announcement
	subscribed subscription       // the topics of the current join
	assigned   []byte             // the assignor's user data from the last assignment
	claims     map[string][]int32 // partitions assigned in the current join, by topic
	excused    map[string]bool    // if this member is the group leader: the result of excusedStandbys

	divideTopics bool // Options.DivideTopics
}

// SubscriptionUserData implements sarama.SubscriptionUserDataBalanceStrategy.
func (s *strategy) SubscriptionUserData([]string) ([]byte, error) {
	return s.announced.addTo(s.assigned), nil
}

// Plan computes the assignment. It runs only on the group leader, before any member has its assignment.
func (s *strategy) Plan(members map[string]sarama.ConsumerGroupMemberMetadata, topics map[string][]int32) (sarama.BalanceStrategyPlan, error) {
	s.client.onNewGeneration()
	addAnnounced(topics, members, s.subscribed)
	s.client.setPlanned(topics)
	previous, cleaned, err := s.readPrevious(members)
	if err != nil {
		return nil, err
	}
	plan, err := s.BalanceStrategy.Plan(cleaned, topics)
	if err != nil {
		return nil, err
	}
	if s.divideTopics {
		divideTopics(plan, members, previous)
	}
	s.excused = excusedStandbys(members, plan)
	return plan, nil
}

// OnAssignment runs when the join is complete. It saves the assigned partitions and hides them from sarama.
// Otherwise sarama would fetch their offsets one round trip at a time, and keep two goroutines for each partition.
func (s *strategy) OnAssignment(a *sarama.ConsumerGroupMemberAssignment, _ int32) {
	s.assigned = slices.Clone(a.UserData)
	s.claims = maps.Clone(a.Topics)
	clear(a.Topics)
	for _, partitions := range s.claims {
		slices.Sort(partitions)
	}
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

func (c *saramaClient) plannedCounts() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.planned
}

// joined shortens the read timeout, which had to be long for JoinGroup. An unanswered heartbeat can then be retried before the
// session expires.
func (c *saramaClient) joined() {
	c.coordinator.SetReadTimeout(c.config.Consumer.Group.Session.Timeout / 3)
}
