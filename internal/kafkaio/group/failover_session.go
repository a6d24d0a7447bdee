package group

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
)

// runningFailover connects a failover to sarama's callbacks. All its methods do nothing on nil, which stands for a member without
// Options.Variant.
type runningFailover struct {
	*failover
	cancel context.CancelFunc
	done   chan struct{}
}

// failoverAnnouncement returns the value of failoverKey, or "" if the member does not take part.
func (o Options) failoverAnnouncement() string {
	switch {
	case o.Variant == nil:
		return ""
	case o.FastFailover && o.InstanceID == "": // A configured id asks the group to keep the partitions for its return.
		return mayEvict
	}
	return mayAwait
}

// peerWait returns how long the member may delay a rebalance for a silent peer. A dead one is gone after the session timeout.
// The rest of the rebalance timeout must hold the drain, and the lease that this member has if it freezes while it waits.
func (o Options) peerWait() time.Duration {
	return min(o.SessionTimeout+2*heartbeatEvery, o.RebalanceTimeout/4-heartbeatEvery)
}

// prepareFailover returns the session for the handler, and changes the claims' commits to the variant that the handler wrote.
func (g *Group) prepareFailover(s *Session, session kafkaio.Session, claims []kafkaio.Claim) kafkaio.Session {
	if g.opts.Variant == nil {
		return session
	}
	for i := range claims {
		claims[i].Metadata = g.opts.Variant(claims[i].Metadata, 0)
	}
	end := g.consumeEnd
	g.failover = &runningFailover{done: make(chan struct{}), failover: &failover{
		view: g.view, signer: newSigner(session, g.opts.Variant), log: g.log, evictions: g.metrics.evictions,
		peers: peers{self: s.Member, topics: g.subscribed, variant: g.opts.Variant, byID: map[string]*peer{}},
		fast:  g.opts.FastFailover, transactional: g.opts.ExactlyOnce != nil, standby: len(claims) == 0,
		excused: g.client.strategy.isExcused(), lost: s.Lost, rejoin: func() { end(nil) },
	}}
	return g.failover.signer.forHandler()
}

func (r *runningFailover) start(process, generation context.Context) {
	if r == nil {
		return
	}
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(process)
	go func() {
		defer close(r.done)
		r.run(process, ctx, generation)
	}()
}

// await returns when the member should give up its partitions, whose generation has ended for the given cause.
func (r *runningFailover) await(cause error, limit time.Duration) {
	if r == nil {
		return
	}
	defer r.cancel()
	if isRebalance := cause == nil || errors.Is(cause, errTopicsChanged); !isRebalance {
		limit = 0
	}
	late := time.AfterFunc(limit, r.cancel)
	defer late.Stop()
	<-r.done
}

// leaveIfMute removes this member from the group if the outcome of its last transaction is unknown. It can then give no sign of
// life, so its peers would wait for it while it waits for them. It joins again at once. Call it after await.
func (r *runningFailover) leaveIfMute(process context.Context, cause error) {
	if r == nil || len(r.peers.byID) == 0 || !errors.Is(cause, kafkaio.ErrInDoubt) {
		return
	}
	ctx, cancel := wait.WithTimeout(process, removeTimeout)
	defer cancel()
	if _, err := r.view.remove(ctx, r.peers.self); err != nil {
		r.log.Info("could not leave before joining again: the rebalance may take a session timeout", zap.Error(err))
	}
}

// stop ends the signs of life. Call it after await.
func (r *runningFailover) stop() {
	if r != nil {
		r.signer.stop()
	}
}
