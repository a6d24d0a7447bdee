package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
)

const (
	brokers = 3
	// latency is the delay that the proxies add to the schedulers' connections. Without it, the schedulers would
	// send enough requests to use up the CPU.
	latency = 10 * time.Millisecond
)

// launch starts the brokers, with timeouts shortened from minutes to seconds.
func (r *run) launch() error {
	properties := map[string]string{
		// Make followers fetch in batches. That saves CPU time and keeps produce requests in flight for longer.
		"replica.fetch.min.bytes":                                     "1048576",
		"replica.fetch.wait.max.ms":                                   "20",
		"min.insync.replicas":                                         "2",
		"transaction.state.log.min.isr":                               "2",
		"broker.session.timeout.ms":                                   "3000",
		"auto.leader.rebalance.enable":                                "false",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
	}
	if r.o.trim {
		day := fmt.Sprint((24 * time.Hour).Milliseconds())
		properties["log.initial.task.delay.ms"], properties["log.retention.check.interval.ms"] = day, day
	}
	opts := []testkafka.Option{testkafka.WithBrokers(brokers), testkafka.WithProxy(), testkafka.WithHeap(512)}
	for key, value := range properties {
		opts = append(opts, testkafka.WithProperty(key, value))
	}
	var err error
	if r.server, err = testkafka.Launch(opts...); err != nil {
		return err
	}
	for node := range brokers {
		r.server.Proxy(node).Delay(latency)
	}
	r.o.brokers = strings.Join(r.server.Addrs(), ",")
	r.nextDown.Store(int32(r.o.seed % brokers))
	return nil
}

// bootstrap returns the addresses for a scheduler that starts now. In the checker's own cluster, that is only the broker that
// is restarted next.
func (r *run) bootstrap() string {
	if r.server == nil {
		return r.o.brokers
	}
	return r.server.Addrs()[r.nextDown.Load()]
}

// restartBrokers restarts one broker at a time, by SIGKILL and SIGTERM in turn. Between restarts it waits until all replicas are
// in sync again, so that Kafka itself loses nothing.
func (r *run) restartBrokers(ctx context.Context) error {
	rnd := rand.New(rand.NewPCG(r.o.seed, 5))
	began := time.Now()
	for i := range r.o.restarts {
		// Spread the restarts evenly and start early, because each takes long on a busy machine.
		if !r.awaitTurn(ctx, began.Add(r.o.span()*4/5*time.Duration(i)/time.Duration(r.o.restarts)+upTo(rnd, 2*time.Second))) {
			return ctx.Err()
		}
		node := int(r.nextDown.Load())
		r.nextDown.Store(int32(node+1+rnd.IntN(brokers-1)) % brokers) // Pick another broker: the last one restarted leads no partition yet.
		if err := r.noteLedBy(ctx, node); err != nil {
			return fmt.Errorf("list the partitions that broker %d leads: %w", node, err)
		}
		down := time.Now()
		if i%2 == 0 {
			r.faults.note(&r.faults.BrokerKills, "SIGKILL broker %d", node)
			r.server.Kill(node)
		} else {
			r.faults.note(&r.faults.BrokerStops, "SIGTERM broker %d", node)
			if err := r.server.Terminate(node); err != nil {
				r.faults.note(nil, "%v", err)
			}
		}
		// Restart the broker only once it leads no partition. If it came back as a leader of __transaction_state, it would act on
		// unreplicated records, and Kafka 4.4.0 would commit a transaction in some partitions and abort it in others.
		if err := r.awaitPartitions(ctx, func(_ string, p partition) bool { return p.Leader != int32(node) }); err != nil {
			return fmt.Errorf("wait until broker %d leads nothing: %w", node, err)
		}
		if err := r.server.Restart(node); err != nil {
			return err
		}
		r.faults.note(nil, "broker %d serves", node)
		if err := r.awaitPartitions(ctx, func(_ string, p partition) bool { return len(p.ISR) == len(p.Replicas) }); err != nil {
			return fmt.Errorf("wait until broker %d is in sync: %w", node, err)
		}
		r.ledByDown.Clear()
		r.faults.note(nil, "broker %d is in sync", node)
		r.faults.outage(down)
	}
	return nil
}

// noteLedBy stops -trim in the partitions that a broker leads. Their next leader would delete the start of its epoch, so the broker
// would keep records that it never replicated. Kafka 4.4.0 then marks its replica as failed, and never brings it in sync.
func (r *run) noteLedBy(ctx context.Context, node int) error {
	return r.awaitPartitions(ctx, func(topic string, p partition) bool {
		if p.Leader == int32(node) {
			r.ledByDown.Store(topicPartition{topic, p.Partition}, true)
		}
		return true
	})
}

type partition = kmsg.MetadataResponseTopicPartition

// awaitPartitions waits until every partition meets a condition. Its error names one that does not.
func (r *run) awaitPartitions(ctx context.Context, condition func(topic string, p partition) bool) (err error) {
	await(ctx, 5*time.Minute, func() bool {
		var resp *kmsg.MetadataResponse
		if resp, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, r.client); err != nil {
			return false
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if !condition(*t.Topic, p) {
					err = fmt.Errorf("%s/%d has the leader %d, the replicas %v and the ISR %v", *t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR)
					return false
				}
			}
		}
		return true
	})
	return err
}

// cutConnections repeatedly closes all connections between the schedulers and one broker. Before two of every
// three cuts it leaves requests in doubt, by dropping the broker's responses or by blocking both directions.
func (r *run) cutConnections(ctx context.Context) error {
	rnd := rand.New(rand.NewPCG(r.o.seed, 6))
	for i, at := range r.moments(rnd, r.o.cuts) {
		if !r.awaitTurn(ctx, at) {
			return ctx.Err()
		}
		node, draw, length := 0, rnd.IntN(1<<20), 200*time.Millisecond+upTo(rnd, 2*time.Second)
		if !await(ctx, readyWait, func() bool { node = r.brokerInUse(draw); return node >= 0 }) {
			return fmt.Errorf("cut connections: the schedulers have had none for %v", readyWait)
		}
		proxy, how, began := r.server.Proxy(node), "at once", time.Now()
		switch i % 3 {
		case 0:
			how = fmt.Sprint("after losing responses for ", length)
			proxy.DropResponses()
		case 1:
			how = fmt.Sprint("after a silence of ", length)
			proxy.Pause()
		default:
			length = 0
		}
		r.faults.note(&r.faults.Cuts, "cut %d connections to broker %d %s", proxy.Connections(), node, how)
		wait.Sleep(ctx, length)
		proxy.Drop()
		proxy.Resume()
		proxy.Delay(latency)
		r.faults.outage(began)
	}
	return nil
}

// brokerInUse picks a random broker to which a scheduler is connected, or returns -1.
func (r *run) brokerInUse(draw int) int {
	var ends []int
	for node := range brokers {
		ends = append(ends, slices.Repeat([]int{node}, r.server.Proxy(node).Connections())...)
	}
	if len(ends) == 0 {
		return -1
	}
	return ends[draw%len(ends)]
}
