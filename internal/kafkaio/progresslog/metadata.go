package progresslog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// missingGrace is how long brokers must report a topic as unknown before it counts as missing, because a restarted broker may
	// not know every topic yet.
	// When the scheduler stops a source partition, it waits only briefly for the progress topic; keep this value below that wait.
	missingGrace = 500 * time.Millisecond
	// maxViews limits how many topics have their metadata cached. A limit is needed because the topic names are read from
	// offset commits, which may name any topic.
	maxViews = 16
)

var errDisagree = errors.New("the brokers' metadata differs, as it does during an election")

// view is a topic's metadata as one broker reported it.
type view struct {
	requested time.Time
	err       error // set if no broker answered
	topic     connection.TopicMetadata
	brokers   map[int32]string

	compared bool  // the other brokers were asked too
	doubt    error // why the other brokers did not confirm this metadata, or nil
	// missingSince is when the brokers first agreed that the topic does not exist.
	missingSince time.Time
}

func (v *view) missing() bool { return errors.Is(v.topic.Err, sarama.ErrUnknownTopicOrPartition) }

// usable returns nil if the metadata lists the topic's partitions, and otherwise the reason why it does not.
func (v *view) usable() error {
	switch {
	case v.err != nil:
		return v.err
	case v.missing():
		return connection.ErrUnknownTopic
	case len(v.topic.Partitions) == 0:
		return cmp.Or(v.topic.Err, connection.ErrNoLeader)
	}
	return nil
}

func (v *view) leader(partition int32) (addr string, ok bool) {
	p, exists := v.topic.Partitions[partition]
	addr, ok = v.brokers[p.Leader]
	return addr, ok && exists
}

// metadataCache lets concurrent calls share their metadata requests.
type metadataCache struct {
	handle     *connection.Handle
	refreshing chan struct{} // a lock that is held during a refresh; capacity 1

	mu    sync.Mutex // guards views; a view is never modified
	views map[string]*view
}

func newMetadataCache(h *connection.Handle) *metadataCache {
	return &metadataCache{handle: h, refreshing: make(chan struct{}, 1), views: map[string]*view{}}
}

// get returns a topic's metadata, from the cache if that copy is newer than the given time.
// If compare is true, the result also says whether the other brokers agree. It returns an error only if ctx ends.
func (m *metadataCache) get(ctx context.Context, topic string, after time.Time, compare bool) (*view, error) {
	cached := func() (v *view, good bool) {
		m.mu.Lock()
		defer m.mu.Unlock()
		v = m.views[topic]
		return v, v != nil && v.requested.After(after) && (v.compared || !compare)
	}
	if v, good := cached(); good {
		return v, nil
	}
	select {
	case m.refreshing <- struct{}{}:
		defer func() { <-m.refreshing }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	previous, good := cached()
	if good {
		return previous, nil
	}
	v := m.request(ctx, topic, compare)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	switch {
	case !v.missing():
	case previous != nil && !previous.missingSince.IsZero() && v.doubt == nil:
		v.missingSince = previous.missingSince
	case v.compared && v.doubt == nil:
		v.missingSince = time.Now()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.views) == maxViews {
		clear(m.views)
	}
	m.views[topic] = v
	return v, nil
}

// confirmed returns a topic's metadata that is newer than the given time, and on which the brokers agree.
// One broker's answer is not enough: a broker that is cut off from the controller may wrongly believe that it leads a partition.
func (m *metadataCache) confirmed(ctx context.Context, topic string, after time.Time) (*view, error) {
	for {
		v, err := m.get(ctx, topic, after, true)
		if err != nil {
			return nil, err
		}
		if err := cmp.Or(v.err, v.doubt); err != nil {
			return nil, err
		}
		after = v.missingSince.Add(missingGrace)
		if !v.missing() || v.requested.After(after) {
			return v, nil
		}
		wait.Sleep(ctx, time.Until(after))
	}
}

func (m *metadataCache) request(ctx context.Context, topic string, compare bool) *view {
	v := &view{requested: time.Now(), compared: compare}
	all, err := m.handle.Metadata(ctx, topic)
	v.err = err
	if err != nil {
		return v
	}
	v.topic = topicIn(all, topic)
	v.brokers = all.Brokers
	if compare {
		v.doubt = m.compare(ctx, topic, v)
		if v.doubt != nil {
			m.handle.Rotate() // The broker that was asked first may be the stale one.
		}
	}
	return v
}

// compare asks every broker for the topic's metadata. It returns nil if a majority answers, and all answers match v.
func (m *metadataCache) compare(ctx context.Context, topic string, v *view) error {
	addrs := slices.Sorted(maps.Values(v.brokers))
	errs := make([]error, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			all, err := m.handle.MetadataAt(ctx, addr, topic)
			if err == nil && !same(topicIn(all, topic), v.topic) {
				err = errDisagree
			}
			errs[i] = err
		})
	}
	asking.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	switch {
	case slices.Contains(errs, errDisagree):
		return errDisagree
	case 2*len(errs) >= len(addrs):
		return fmt.Errorf("%d of %d brokers do not answer: %w", len(errs), len(addrs), errs[0])
	}
	return nil
}

func topicIn(m *connection.Metadata, name string) connection.TopicMetadata {
	t, ok := m.Topics[name]
	if !ok {
		t.Err = sarama.ErrIncompleteResponse
	}
	return t
}

func same(a, b connection.TopicMetadata) bool {
	return errors.Is(a.Err, b.Err) && a.ID == b.ID && maps.Equal(a.Partitions, b.Partitions)
}
