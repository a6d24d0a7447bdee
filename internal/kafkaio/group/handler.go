package group

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// saramaHandler receives sarama's callbacks, one at a time, on Run's goroutine.
type saramaHandler Group

// Setup is sarama's callback at the start of a generation. It passes the assigned partitions to the handler.
func (h *saramaHandler) Setup(s sarama.ConsumerGroupSession) error {
	g := (*Group)(h)
	g.client.joined()
	g.handlerMu.Lock()
	defer g.handlerMu.Unlock()
	ctx := s.Context()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	g.began = time.Now()
	g.member = s.MemberID()
	g.quiesce()
	g.committer.deleted.Clear()
	assigned := g.client.strategy.claims
	if g.mayHaveInherited() && !g.subscribed.includes(assigned) {
		g.log.Info("joining again: the previous process's assignment has partitions that are no longer sources")
		return errTopicsChanged
	}
	next := &Session{committer: g.committer, Member: s.MemberID(), Generation: s.GenerationID(), rejected: make(chan error, 1)}
	session := g.beginTransactions(ctx, next)
	claims, err := g.claims(ctx, assigned)
	if err != nil {
		g.endTransactions()
		return fmt.Errorf("set up the claims: %w", err)
	}
	next.initial = initialStates(claims)
	session = g.prepareFailover(next, session, claims)
	if g.opts.Joining != nil {
		g.opts.Joining(next.Member)
	}
	g.handler.Assign(session, claims)
	g.current = next
	g.active = true
	g.quiesced = false
	g.metrics.joined(len(claims))
	g.status.joined(next, len(claims))
	if g.opts.Joined != nil {
		g.opts.Joined()
	}
	g.log.Info("joined the group", zap.String("member", next.Member), zap.Int32("generation", next.Generation), zap.Int("partitions", len(claims)))
	g.failover.start(g.running, ctx)
	g.fenceWatch.Go(func() { g.rejoinIfFenced(ctx, next) })
	g.watchDone = make(chan struct{})
	go g.watch(ctx, g.baseline(assigned, claims), g.watchDone)
	return nil
}

// onNewGeneration makes the handler stop sending records as soon as the group has a new generation.
// sarama's Setup callback would be too late, because the partitions' new owners may be sending by then.
func (g *Group) onNewGeneration() {
	g.handlerMu.Lock()
	defer g.handlerMu.Unlock()
	if g.current != nil {
		g.quiesce()
	}
}

// quiesce makes the handler stop sending records and committing offsets under the previous generation. It runs before every
// assignment. The caller holds handlerMu.
func (g *Group) quiesce() {
	if g.quiesced {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), g.opts.commitTime())
	defer cancel()
	g.failover.stop()
	g.handler.Quiesce(ctx)
	if g.current != nil {
		g.committer.retire(ctx, g.current)
		g.endTransactions()
		g.current = nil
	}
	g.quiesced = true
}

// claims reads the topic ids and committed offsets of the assigned partitions.
func (g *Group) claims(ctx context.Context, assigned map[string][]int32) ([]kafkaio.Claim, error) {
	var keys []connection.TopicPartition
	for topic, partitions := range assigned {
		for _, p := range partitions {
			keys = append(keys, connection.TopicPartition{Topic: topic, Partition: p})
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	states, err := g.awaitStates(ctx, slices.Collect(maps.Keys(assigned)))
	if err != nil {
		return nil, err
	}
	found, err := g.committer.coordinator.AwaitOffsets(ctx, keys, func(err error) { g.reportSetupError(ctx, err) })
	if err != nil {
		return nil, err
	}
	claims := make([]kafkaio.Claim, 0, len(keys))
	for _, p := range keys {
		state, ok := states[p.Topic]
		if !ok || state.Err != nil {
			g.log.Warn("assigned a partition of a topic that does not exist", zap.String("topic", p.Topic), zap.Int32("partition", p.Partition), zap.Error(state.Err))
			continue
		}
		at := found[p]
		c := kafkaio.Claim{Topic: p.Topic, Partition: p.Partition, TopicID: state.ID, Committed: at.Offset, Metadata: at.Metadata, Epoch: at.Epoch}
		claims = append(claims, c)
	}
	return claims, g.addKeptFor(ctx, claims)
}

// reportSetupError ignores a request that the next rebalance or a stop has cancelled.
func (g *Group) reportSetupError(ctx context.Context, err error) {
	if ctx.Err() == nil {
		g.reportJoinError(err)
	}
}

// awaitStates returns the topics' metadata, retrying until a broker responds. If a topic is missing, it also retries briefly: the
// group leader has just assigned that topic, so the broker that we asked may merely be behind.
func (g *Group) awaitStates(ctx context.Context, topics []string) (map[string]connection.TopicState, error) {
	deadline := time.Now().Add(missingTopicGrace)
	for tries := 0; ; tries++ {
		states, err := g.client.handle.Topics(ctx, topics...)
		missing := slices.ContainsFunc(topics, func(name string) bool { return states[name].Err != nil })
		switch {
		case err != nil:
			g.reportSetupError(ctx, err)
		case !missing || time.Now().After(deadline):
			return states, nil
		default:
			g.client.handle.Rotate()
		}
		if !wait.Sleep(ctx, wait.Backoff(50*time.Millisecond, time.Second, tries)) {
			return nil, context.Cause(ctx)
		}
	}
}

// Cleanup ends a generation. sarama calls it also when Setup has failed.
func (h *saramaHandler) Cleanup(s sarama.ConsumerGroupSession) error {
	g := (*Group)(h)
	g.cause = sessionCause(s.Context())
	defer g.endWatch()
	if g.joining() {
		return nil
	}
	g.failover.await(g.cause, g.opts.peerWait())
	g.handlerMu.Lock()
	defer g.handlerMu.Unlock()
	g.active = false
	if isFenced(g.cause) {
		// The member is fenced, so fail the final commits at once instead of letting the broker reject each one.
		g.committer.fence(g.current)
	}
	start := time.Now()
	g.release()
	g.failover.leaveIfMute(g.running, g.cause)
	g.status.released(g.cause)
	g.log.Info("generation ended", zap.String("session", g.current.ID()), zap.Duration("release", time.Since(start)), zap.NamedError("cause", g.cause))
	if g.stopping {
		// An unresponsive broker must not delay the shutdown.
		g.leaveTimer = time.AfterFunc(lastHeartbeatTimeout, g.client.interrupt)
	}
	return nil
}

// endWatch waits for the goroutines that watch for new topics and fenced commits. They end with the session's context.
func (g *Group) endWatch() {
	g.fenceWatch.Wait()
	if g.watchDone != nil {
		<-g.watchDone
		g.watchDone = nil
	}
}

// ConsumeClaim is never called, because sarama is given no partitions. As a safeguard it pauses the claim.
func (h *saramaHandler) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	h.group.Pause(map[string][]int32{claim.Topic(): {claim.Partition()}})
	for range claim.Messages() {
		continue // Discard messages until the session ends.
	}
	return nil
}

// release makes the handler finish its records in flight and commit. The caller holds handlerMu.
func (g *Group) release() {
	ctx, cancel := context.WithTimeout(context.Background(), g.opts.drainTime())
	defer cancel()
	g.handler.Release(ctx)
}
