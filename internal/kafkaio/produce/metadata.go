package produce

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

const metadataInterval = 10 * time.Millisecond

type topicMetadata struct {
	name      string
	err       error
	id        sarama.Uuid
	parts     []partitionMetadata // indexed by partition number
	forbidden bool                // no Write permission
}

type partitionMetadata struct {
	leader           int32 // -1: none
	epoch            int32
	replicas, inSync int
	// unwritable is why the partition must not be added to a transaction, such as too few in-sync replicas.
	// If it is set, leader is -1.
	unwritable error
}

func (p *partitionMetadata) leaderError() error {
	return cmp.Or(p.unwritable, error(sarama.ErrLeaderNotAvailable))
}

type metadataUpdate struct {
	nodes  map[int32]string // broker addresses by id
	topics []topicMetadata
}

// writeError returns why no partition of the topic can be written, or nil if at least one can.
func (v *topicMetadata) writeError() *kafkaio.Error {
	switch {
	case v.err != nil:
		return &kafkaio.Error{Class: classify(v.err).class, Err: fmt.Errorf("look up topic %s: %w", v.name, v.err)}
	case v.forbidden:
		return &kafkaio.Error{Class: kafkaio.NotAuthorized, Err: fmt.Errorf("write to topic %s: %w", v.name, sarama.ErrTopicAuthorizationFailed)}
	case !slices.ContainsFunc(v.parts, func(p partitionMetadata) bool { return p.leader >= 0 }):
		return &kafkaio.Error{Class: kafkaio.Transient, Err: fmt.Errorf("topic %s: %w", v.name, v.parts[0].leaderError())}
	}
	return nil
}

func (v *topicMetadata) partitionWriteError(partition int32) *kafkaio.Error {
	if r := v.writeError(); r != nil {
		return r
	}
	p := partitionMetadata{leader: -1}
	if int(partition) < len(v.parts) {
		p = v.parts[partition]
	}
	if p.leader >= 0 {
		return nil
	}
	return &kafkaio.Error{Class: kafkaio.Transient, Err: fmt.Errorf("partition %s/%d: %w", v.name, partition, p.leaderError())}
}

// metadataFetcher combines the lookups of several topics into one metadata request. Sharing a request is safe: brokers answer
// from memory, so a failing topic does not delay the other topics.
type metadataFetcher struct {
	handle  *connection.Handle
	deliver func(metadataUpdate) // receives each metadata response before any waiting caller does
	// writability, if set, makes failing partitions appear leaderless, so that they are not added to a transaction.
	writability *writability

	wake chan struct{}
	mu   sync.Mutex // guards wanted
	// wanted maps each topic of the next metadata request to the channels of the callers that wait for it.
	wanted map[string][]chan topicMetadata
}

func newMetadataFetcher(h *connection.Handle, deliver func(metadataUpdate)) *metadataFetcher {
	return &metadataFetcher{
		handle: h, deliver: deliver,
		wake: make(chan struct{}, 1), wanted: make(map[string][]chan topicMetadata),
	}
}

// refresh adds topics to the next metadata request. It does not block.
func (l *metadataFetcher) refresh(topics ...string) {
	l.enqueue(nil, topics...)
}

// await returns a topic's metadata from a request that is sent after this call began.
func (l *metadataFetcher) await(ctx context.Context, topic string) (topicMetadata, error) {
	answer := make(chan topicMetadata, 1)
	l.enqueue(answer, topic)
	select {
	case view, ok := <-answer:
		if !ok {
			return topicMetadata{}, ErrClosed
		}
		return view, nil
	case <-ctx.Done():
		return topicMetadata{}, context.Cause(ctx)
	}
}

func (l *metadataFetcher) enqueue(answer chan topicMetadata, topics ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wanted == nil { // the fetcher is closed
		if answer != nil {
			close(answer)
		}
		return
	}
	for _, topic := range topics {
		waiting := l.wanted[topic]
		if answer != nil {
			waiting = append(waiting, answer)
		}
		l.wanted[topic] = waiting
	}
	wait.Signal(l.wake)
}

func (l *metadataFetcher) run(ctx context.Context) {
	defer l.close()
	for ctx.Err() == nil {
		select {
		case <-l.wake:
		case <-ctx.Done():
			return
		}
		l.fetchWanted(ctx)
		wait.Sleep(ctx, metadataInterval)
	}
}

func (l *metadataFetcher) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, waiting := range l.wanted {
		for _, answer := range waiting {
			close(answer)
		}
	}
	l.wanted = nil
}

func (l *metadataFetcher) fetchWanted(ctx context.Context) {
	l.mu.Lock()
	wanted := l.wanted
	l.wanted = make(map[string][]chan topicMetadata)
	l.mu.Unlock()
	if len(wanted) == 0 {
		return
	}
	view := l.fetch(ctx, slices.Collect(maps.Keys(wanted)))
	if l.writability != nil {
		l.writability.apply(ctx, l.handle, view.topics)
	}
	l.deliver(view)
	for _, topic := range view.topics {
		for _, answer := range wanted[topic.name] {
			answer <- topic
		}
	}
}

// fetch requests the topics' metadata. The result has an entry for every topic, with an error if necessary.
func (l *metadataFetcher) fetch(ctx context.Context, topics []string) metadataUpdate {
	ctx, cancel := connection.WithOpenTimeout(ctx, l.handle.Config, connection.AskTimeout, 1)
	defer cancel()
	req := sarama.NewMetadataRequest(l.handle.Config.Version, topics)
	req.IncludeTopicAuthorizedOperations = true
	resp, err := l.handle.AskMetadata(ctx, req)
	view := metadataUpdate{nodes: make(map[int32]string)}
	answered := make(map[string]bool, len(topics))
	if err == nil {
		for _, b := range resp.Brokers {
			view.nodes[b.ID()] = b.Addr()
		}
		missing := false
		for _, t := range resp.Topics {
			answered[t.Name] = true
			view.topics = append(view.topics, readTopicMetadata(t))
			missing = missing || t.Err == sarama.ErrUnknownTopicOrPartition
		}
		if missing {
			// Ask another broker next time, because a restarted or partitioned broker may report every topic as unknown.
			l.handle.Rotate()
		}
		err = sarama.ErrIncompleteResponse
	}
	for _, topic := range topics {
		if !answered[topic] {
			view.topics = append(view.topics, topicMetadata{name: topic, err: fmt.Errorf("%w: %w", errNotSent, err)})
		}
	}
	return view
}

// Values in the TopicAuthorizedOperations bit field of a Metadata response.
const (
	writeOperation      = 1 << 4
	operationsUnknown   = -1 << 31 // the broker did not report the operations
	operationsUndefined = 0        // the broker is too old to report them
)

func readTopicMetadata(t *sarama.TopicMetadata) topicMetadata {
	v := topicMetadata{name: t.Name, id: t.Uuid}
	if t.Err != sarama.ErrNoError {
		v.err = t.Err
		return v
	}
	ops := t.TopicAuthorizedOperations
	v.forbidden = ops != operationsUnknown && ops != operationsUndefined && ops&writeOperation == 0
	for _, p := range t.Partitions {
		for int32(len(v.parts)) <= p.ID {
			v.parts = append(v.parts, partitionMetadata{leader: -1, epoch: -1})
		}
		v.parts[p.ID] = partitionMetadata{leader: p.Leader, epoch: p.LeaderEpoch, replicas: len(p.Replicas), inSync: len(p.Isr)}
	}
	if len(v.parts) == 0 {
		v.err = sarama.ErrLeaderNotAvailable
	}
	return v
}
