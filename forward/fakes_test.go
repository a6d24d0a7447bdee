package forward

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The errors that the fake cluster returns.
var (
	errUnknown   = &kafkaio.Error{Class: kafkaio.UnknownTopic, Err: errors.New("unknown topic or partition")}
	errForbidden = &kafkaio.Error{Class: kafkaio.NotAuthorized, Err: errors.New("not authorized")}
	errDown      = &kafkaio.Error{Class: kafkaio.Transient, Err: errors.New("no leader")}
	errLarge     = &kafkaio.Error{Class: kafkaio.TooLarge, Err: errors.New("message too large")}
	errInvalid   = &kafkaio.Error{Class: kafkaio.Rejected, Err: errors.New("invalid record")}
	errFatal     = &kafkaio.Error{Class: kafkaio.Fatal, Err: errors.New("fenced")}
)

// arrival is a record in a topic's log.
type arrival struct {
	delay.Outgoing
	offset int64 // in the source
	at     time.Time
}

func (a arrival) header(name string) string {
	for _, h := range a.Headers {
		if string(h.Key) == name {
			return string(h.Value)
		}
	}
	return ""
}

// topic is one topic of the fake cluster. The fields are set by the test under
// cluster.mu, or before anything is sent.
type topic struct {
	missing    bool
	forbidden  bool // writes are denied, but metadata shows the topic
	down       bool
	silent     bool                                // never answers
	mute       string                              // the key of records that are not answered
	delay      time.Duration                       // latency of every produce response
	limit      int                                 // maximum value size in bytes; 0: no limit
	refuse     func(delay.Outgoing) *kafkaio.Error // injects any other error
	parts      int32                               // partition count; 0: partitions are not simulated
	leaderless map[int32]bool

	log      []arrival
	queue    []delay.Outgoing
	working  bool
	tripped  bool           // after a transient error, fails all records until they are resolved
	trips    map[int32]bool // like tripped, for each partition
	produced int
}

// cluster is a fake Producer. Each topic answers in order, from its own goroutine.
type cluster struct {
	mu     sync.Mutex
	topics map[string]*topic
	asked  map[string]int
	hangs  chan struct{} // if set, Resolve blocks on it
	sink   kafkaio.Sink
	works  sync.WaitGroup
}

func newCluster(topics ...string) *cluster {
	c := &cluster{topics: map[string]*topic{}, asked: map[string]int{}}
	for _, t := range topics {
		c.topics[t] = &topic{}
	}
	return c
}

// set changes a topic, creating it if needed.
func (c *cluster) set(name string, change func(*topic)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.topics[name] == nil {
		c.topics[name] = &topic{missing: true}
	}
	change(c.topics[name])
}

func (c *cluster) get(name string) *topic {
	if t := c.topics[name]; t != nil {
		return t
	}
	c.topics[name] = &topic{missing: true}
	return c.topics[name]
}

func (c *cluster) log(name string) []arrival {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.get(name).log)
}

func (c *cluster) askedFor(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.asked[name]
}

func (c *cluster) produced(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.get(name).produced
}

// Resolve implements Producer.
func (c *cluster) Resolve(ctx context.Context, name string) *kafkaio.Error {
	c.mu.Lock()
	hangs := c.hangs
	c.asked[name]++
	c.mu.Unlock()
	if hangs != nil {
		select {
		case <-hangs:
		case <-ctx.Done():
			return &kafkaio.Error{Class: kafkaio.Transient, Err: ctx.Err()}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[name]
	switch {
	case t == nil || t.missing:
		return errUnknown
	case t.down:
		return errDown
	}
	t.tripped, t.trips = false, nil
	return nil
}

// ResolvePart implements Producer.
func (c *cluster) ResolvePart(_ context.Context, name string, part int32) *kafkaio.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.get(name)
	switch {
	case t.missing:
		return errUnknown
	case t.down || t.leaderless[part]:
		return errDown
	}
	if t.tripped { // Only this partition resumes: the others keep failing until they are resolved.
		t.tripped, t.trips = false, map[int32]bool{}
		for other := range t.parts {
			t.trips[other] = true
		}
	}
	delete(t.trips, part)
	return nil
}

// Throttled implements Producer.
func (*cluster) Throttled(string) bool { return false }

// Produce implements Producer.
func (c *cluster) Produce(name string, records []delay.Outgoing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.get(name)
	t.queue = append(t.queue, records...)
	t.produced += len(records)
	if !t.working && !t.silent {
		t.working = true
		c.works.Go(func() { c.work(t) })
	}
}

func (c *cluster) work(t *topic) {
	for {
		c.mu.Lock()
		batch := t.answerable()
		wait := t.delay
		if len(batch) == 0 {
			t.working = false
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		if wait > 0 {
			pass(wait) // this is the topic's latency
		}
		c.sink(c.answer(t, batch))
	}
}

// answerable dequeues the records that the fake topic will acknowledge. Records whose key is t.mute stay queued.
func (t *topic) answerable() (batch []delay.Outgoing) {
	mute := t.queue[:0:0]
	for _, r := range t.queue {
		if t.mute != "" && string(r.Key) == t.mute {
			mute = append(mute, r)
		} else {
			batch = append(batch, r)
		}
	}
	t.queue = mute
	return batch
}

func (c *cluster) answer(t *topic, batch []delay.Outgoing) []kafkaio.Ack {
	c.mu.Lock()
	defer c.mu.Unlock()
	acks := make([]kafkaio.Ack, len(batch))
	for i, r := range batch {
		err := t.judge(r)
		acks[i] = kafkaio.Ack{Tag: r.Tag, Err: err}
		if err == nil {
			t.log = append(t.log, arrival{Outgoing: r, offset: r.Tag.(*delivery).entry.Offset, at: time.Now()})
		}
	}
	return acks
}

func (t *topic) judge(r delay.Outgoing) *kafkaio.Error {
	switch {
	case t.missing:
		return errUnknown
	case t.forbidden:
		return errForbidden
	case t.down || t.tripped:
		t.tripped = true
		return errDown
	case t.limit > 0 && len(r.Value) > t.limit:
		return errLarge
	case t.refuse != nil:
		return t.refuse(r)
	case t.parts > 0 && r.Key != nil:
		return t.lead(delay.KeyHash(r.Key) % t.parts)
	}
	return nil
}

// lead returns the error for a write to the partition: nil, unless it has no leader or has failed and not been resolved since.
func (t *topic) lead(part int32) *kafkaio.Error {
	if !t.leaderless[part] && !t.trips[part] {
		return nil
	}
	if t.trips == nil {
		t.trips = map[int32]bool{}
	}
	t.trips[part] = true
	return &kafkaio.Error{Class: kafkaio.Transient, Err: errDown.Err, Part: delay.Part{Index: part, Of: t.parts}}
}
