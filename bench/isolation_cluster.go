package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/dev/load"
)

const (
	fastNode = 0 // leads the source and the scheduler's own topics, and is every coordinator
	slowNode = 1 // leads the backlog's targets; the scheduler reaches it through a proxy
)

// brokerPair returns the cluster of the isolation measurements, and starts it on the first call. Its clients bypass the proxy.
func (b *bench) brokerPair(ctx context.Context) *cluster {
	if b.pair != nil {
		return b.pair
	}
	server := must(testkafka.Launch(testkafka.WithBrokers(2), testkafka.WithProxyFrom(slowNode), testkafka.WithHeap(heap),
		// No node fails here, so a busy machine must not cause a failover.
		testkafka.WithProperty("broker.session.timeout.ms", "60000"),
		testkafka.WithProperty("controller.quorum.fetch.timeout.ms", "10000")))
	err := try(func() {
		check(server.MoveCoordinators(ctx, fastNode))
		b.pair = must(openCluster(server.InternalAddrs()))
	})
	if err != nil {
		check(errors.Join(err, server.Close()))
	}
	b.pair.server = server
	b.pair.version = server.Version()
	return b.pair
}

// topicsOn creates n topics on one node, which are deleted when the fixture is closed.
func (f *fixture) topicsOn(ctx context.Context, node int32, suffix string, n, partitions int) []string {
	c := f.b.cluster
	names := repeat(n, func(int) string { return c.topicName(suffix) })
	forAll := func(do func(name string)) {
		together(ctx, per(names, func(name string) func(context.Context) {
			return func(context.Context) { do(name) }
		})...)
	}
	f.onClose(func() { forAll(func(name string) { c.deleteTopic(ctx, name) }) })
	forAll(func(name string) { check(c.server.CreateTopicOn(ctx, node, name, partitions, topicConfig)) })
	return names
}

func (r *isolationRun) createTopics(ctx context.Context) {
	timersNode := int32(fastNode)
	if r.w.quota > 0 {
		timersNode = slowNode
	}
	r.source = r.topicsOn(ctx, fastNode, "delay", 1, r.w.partitions)[0]
	r.target = r.topicsOn(ctx, timersNode, "timers", 1, 1)[0]
	r.backlogTargets = r.topicsOn(ctx, slowNode, "backlog", r.w.targets, max(isolationPartitions/r.w.targets, 1))
	for _, name := range []string{progressTopic(r.source), stateTopic(r.source), statusTopic(r.source)} {
		check(r.b.cluster.server.CreateTopicOn(ctx, fastNode, name, 1, map[string]string{"cleanup.policy": "compact"}))
	}
}

// startScheduler starts a process with the row's settings, and waits until it has all partitions.
func (r *isolationRun) startScheduler(ctx context.Context) {
	w := r.w
	s := settings{budget: fmt.Sprintf("%dKiB", w.budget>>10), clientID: r.source, exactlyOnce: w.exactlyOnce()}
	s.inFlight = min(w.budget/4, load.InFlight) // as in the sidecar example, or the default
	if w.variant == cacheVariant {
		s.cacheDir = must(os.MkdirTemp(r.b.dir, "cache-"))
		s.cacheSize = 1 << 30
	}
	if w.rate > 0 {
		s.limits = fmt.Sprintf(`[{topics: ["*-backlog"], rate: %d}]`, w.rate)
	}
	if w.quota > 0 {
		r.setQuota(ctx, s.clientID+"-produce", "producer_byte_rate", w.quota)
	}
	r.p = r.process(s)
	r.p.brokers = []string{r.b.cluster.server.Addrs()[fastNode]}
	if w.paused {
		r.p.setTarget(ctx, "pause", r.backlogTargets[0])
	}
	r.p.start()
	r.p.await(ctx, readyWait, slowPoll, "the partitions, with exact progress", func(s status) bool {
		return s.Health.Ready && len(s.Partitions) == w.partitions && s.exact()
	})
}
