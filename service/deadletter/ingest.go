package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/recordview/mask"
)

// Logs opens partitions of dead-letter topics for a Reader.
type Logs interface {
	// OpenLog streams a partition from an offset, or from the log start if from is -1. If the topic was
	// recreated with another id, the stream returns none of the new records.
	OpenLog(topic string, partition int32, id offset.TopicID, from int64) kafkaio.Stream
	// Resume is like OpenLog, but first checks whether the log was truncated below reached; see kafkaio.Log.
	Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) kafkaio.Stream
}

// ReaderOptions configure ingestion.
type ReaderOptions struct {
	// Cluster returns the cluster id, which is unknown until a broker responds.
	Cluster func(ctx context.Context) (string, error)
	// History returns the end offset that a partition had when ingestion began. Records below that offset count as old
	// dead letters, not new arrivals. If History is nil or returns -1, the log end offset of the first fetch is used.
	History func(ctx context.Context, log Log) (int64, error)
	// Retention is how long an incident is kept after its arrival. Zero means forever.
	Retention time.Duration
	// Memory limits the bytes of incidents that are read but not yet stored. The default is 16 MiB.
	Memory int64
	// Mask lists the patterns of header and field names whose values are hidden before an incident is stored.
	Mask []string
	// Gauges is the store that is queried for the gauges of open error groups and replays. Nil omits those gauges.
	Gauges GaugeSource
}

// GaugeSource is the part of a store that the Reader queries for its gauges.
type GaugeSource interface {
	Groups(ctx context.Context, f Filter, states []GroupState) ([]Group, error)
	// OldestOpen returns when the oldest open incident of the open error groups was dead-lettered, or the zero time.
	OldestOpen(ctx context.Context) (time.Time, error)
	Replays(ctx context.Context, limit int) ([]Replay, error)
}

// readerMemory is the default of ReaderOptions.Memory, about 20,000 incidents. Larger store transactions are
// no faster.
const readerMemory = 16 << 20

// Reader copies the metadata of dead letters from its assigned partitions into an incident store. It resumes from the
// offsets saved in that store. It also commits offsets to its consumer group, but only so that tools can show the lag.
type Reader struct {
	opts    ReaderOptions
	mask    *mask.Mask
	logs    Logs
	store   IngestStore
	log     *zap.Logger
	metrics *readerMetrics
	buffer  *ingestBuffer
	writer  *ingestWriter
	turns   chan struct{} // see ingestTurn.taken
	// queryErr is the error text while queries find the store unavailable, and nil otherwise. Writes have their own error
	// (ingestWriter.err), because on a full disk they fail while queries succeed.
	queryErr atomic.Pointer[string]

	cancel context.CancelFunc
	work   sync.WaitGroup

	mu         sync.Mutex // guards the fields below; never held while waiting
	session    kafkaio.Session
	partitions []*partitionReader // the readers of the assigned partitions; kept, but stopped, after Release
	stopping   bool
}

var _ kafkaio.Handler = (*Reader)(nil)

// NewReader starts a Reader that has no partitions yet. Pass it to a consumer group as its handler, and call
// Stop to end it. notify receives changes to error groups and must not block. reg may be nil.
func NewReader(o ReaderOptions, logs Logs, in IngestStore, notify func([]News), log *zap.Logger, reg prometheus.Registerer) (*Reader, error) {
	if o.Cluster == nil || o.Retention < 0 || o.Memory < 0 {
		return nil, errors.New("create a dead-letter reader: Cluster is required, and Retention and Memory must not be negative")
	}
	o.Memory = cmp.Or(o.Memory, readerMemory)
	r := &Reader{opts: o, mask: mask.New(o.Mask), logs: logs, store: in, log: log.Named("deadletter"), buffer: newIngestBuffer(o.Memory)}
	r.turns = make(chan struct{}, maxTurns)
	r.metrics = newReaderMetrics(r, reg)
	r.writer = &ingestWriter{buffer: r.buffer, store: in, metrics: r.metrics, mask: r.mask, notify: notify}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.work.Go(func() { r.writer.run(ctx) })
	r.work.Go(func() { r.commitLoop(ctx) })
	r.work.Go(func() { r.expireLoop(ctx) })
	r.work.Go(func() { r.gaugeLoop(ctx) })
	return r, nil
}

// Quiesce implements kafkaio.Handler by stopping all reading. Buffered incidents may still be written afterwards. That
// creates no duplicates, because the store rejects offsets that the partition's new owner has already stored.
func (r *Reader) Quiesce(ctx context.Context) {
	r.mu.Lock()
	r.session = nil
	r.mu.Unlock()
	r.stopPartitions(ctx)
}

// Assign implements kafkaio.Handler.
func (r *Reader) Assign(s kafkaio.Session, claims []kafkaio.Claim) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping {
		return
	}
	r.countRecreated(claims)
	r.session = s
	r.partitions = make([]*partitionReader, 0, len(claims))
	for _, c := range claims {
		r.partitions = append(r.partitions, r.startPartition(c))
	}
}

func (r *Reader) startPartition(c kafkaio.Claim) *partitionReader {
	ctx, cancel := context.WithCancel(context.Background())
	p := &partitionReader{
		r: r, claim: c, cancel: cancel, done: make(chan struct{}),
		log: r.log.With(zap.String("topic", c.Topic), zap.Int32("partition", c.Partition)),
	}
	p.stored.Store(-1)
	p.committed.Store(c.Committed)
	go p.run(ctx)
	return p
}

// countRecreated finds topics that were recreated since the last assignment, and counts their unread offsets as
// lost. The caller holds mu.
func (r *Reader) countRecreated(claims []kafkaio.Claim) {
	now := map[string]offset.TopicID{}
	for _, c := range claims {
		now[c.Topic] = c.TopicID
	}
	for _, p := range r.partitions {
		if id, ok := now[p.claim.Topic]; ok && !id.Matches(p.claim.TopicID) {
			p.countLost("the topic was recreated before it was fully read")
		}
	}
}

// Release implements kafkaio.Handler.
func (r *Reader) Release(ctx context.Context) {
	r.stopPartitions(ctx)
	if r.writer.err.Load() == nil {
		r.buffer.awaitEmpty(ctx)
	}
	select {
	case <-r.commit():
	case <-time.After(finalCommitTimeout):
	}
}

// Drain refuses new assignments and writes the buffered incidents until ctx ends. Call it before Stop.
func (r *Reader) Drain(ctx context.Context) {
	r.mu.Lock()
	r.stopping = true
	r.mu.Unlock()
	r.Release(ctx)
}

// Stop ends all goroutines. Records that were not stored are read again after a restart.
func (r *Reader) Stop() {
	r.mu.Lock()
	r.stopping = true
	r.mu.Unlock()
	r.stopPartitions(context.Background())
	r.cancel()
	r.work.Wait()
}

func (r *Reader) stopPartitions(ctx context.Context) {
	all := r.current()
	for _, p := range all {
		p.cancel()
	}
	for _, p := range all {
		select {
		case <-p.done:
		case <-ctx.Done():
			return
		}
	}
}

func (r *Reader) current() []*partitionReader {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.partitions
}

// finalCommitTimeout limits the offset commit before a rebalance. It can be short, because the committed offsets
// only serve lag monitoring.
const finalCommitTimeout = time.Second

const commitInterval = time.Second

func (r *Reader) commitLoop(ctx context.Context) {
	for wait.Sleep(ctx, commitInterval) {
		r.commit()
	}
}

// commit commits to the consumer group the offsets up to which dead letters are stored. The returned channel is closed
// when every commit has succeeded or failed.
func (r *Reader) commit() (answered <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var commits []kafkaio.Commit
	var open sync.WaitGroup
	for _, p := range r.partitions {
		at := p.stored.Load()
		if at < 0 || at == p.committed.Load() || r.session == nil {
			continue
		}
		p.committed.Store(at)
		open.Add(1)
		commits = append(commits, kafkaio.Commit{Topic: p.claim.Topic, Partition: p.claim.Partition, Offset: at, Done: func(err error) {
			if err != nil {
				p.committed.Store(-1) // Retry the commit, or the group shows lag until the next dead letter.
			}
			open.Done()
		}})
	}
	done := make(chan struct{})
	if len(commits) == 0 {
		close(done)
		return done
	}
	r.session.Commit(commits)
	go func() { // Done is called for every commit, so this goroutine always ends.
		open.Wait()
		close(done)
	}()
	return done
}

// Values of Degradation.Reason.
const (
	DegradedStore  = "incident_store"
	DegradedUnread = "dead_letters_unread"
	// DegradedSeparateStores means that the processes of the scheduler's consumer group do not all use the same incident store.
	DegradedSeparateStores = "separate_stores"
)

// DegradedReasons lists every value of Degradation.Reason.
func DegradedReasons() []string {
	return []string{DegradedStore, DegradedUnread, DegradedSeparateStores}
}

// Degradations lists the current failures.
func (r *Reader) Degradations() (all []kafkaio.Trouble) {
	if why := cmp.Or(r.writer.err.Load(), r.queryErr.Load()); why != nil {
		all = append(all, kafkaio.Trouble{Reason: DegradedStore, Detail: *why + ": dead letters wait in their topics until it is back"})
	}
	for _, p := range r.current() {
		if why := cmp.Or(p.storeErr.Load(), p.readErr.Load()); why != nil {
			all = append(all, kafkaio.Trouble{Reason: DegradedUnread, Subject: fmt.Sprintf("%s/%d", p.claim.Topic, p.claim.Partition), Detail: *why})
		}
	}
	return all
}

// trackAvailability keeps the text of a store outage in *last, for health reports. An "unavailable" error sets *last, a nil
// error clears it, and any other error leaves it unchanged. It returns err.
func trackAvailability(last *atomic.Pointer[string], err error) error {
	switch {
	case err == nil:
		last.Store(nil)
	case isUnavailable(err):
		last.Store(new(err.Error()))
	}
	return err
}

func isUnavailable(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

const (
	// Expired incidents are deleted every expireInterval, expireBatch at a time. Batches are small, because a
	// delete blocks other writers.
	expireInterval = time.Minute
	expireBatch    = 1000
	gaugeInterval  = 15 * time.Second
	gaugeTimeout   = 10 * time.Second
)

func (r *Reader) expireLoop(ctx context.Context) {
	for r.opts.Retention > 0 && wait.Sleep(ctx, expireInterval) {
		for more := true; more; {
			began := time.Now() // Not wall.Now: a step of the test clock must delete nothing.
			n, err := r.store.Expire(ctx, began.Add(-r.opts.Retention), expireBatch)
			if err != nil && ctx.Err() == nil {
				r.log.Warn("old incidents could not be deleted", zap.Error(err))
			}
			// Sleep as long as the delete took, so that other writers get at least half of the store's time.
			more = err == nil && n == expireBatch && wait.Sleep(ctx, time.Since(began))
		}
	}
}

// gaugeLoop refreshes the gauges of open error groups and replays. Its queries also detect a store outage
// while the topics are idle.
func (r *Reader) gaugeLoop(ctx context.Context) {
	for r.opts.Gauges != nil {
		limited, cancel := context.WithTimeout(ctx, gaugeTimeout)
		groups, err := r.opts.Gauges.Groups(limited, Filter{}, []GroupState{GroupOpen})
		open := &openGroups{count: len(groups)}
		if err == nil {
			open.oldest, err = r.opts.Gauges.OldestOpen(limited)
		}
		var replays []Replay
		if err == nil {
			replays, err = r.opts.Gauges.Replays(limited, recentReplays)
		}
		cancel()
		if ctx.Err() != nil {
			return
		}
		if trackAvailability(&r.queryErr, err) == nil {
			r.metrics.open.Store(open)
			r.metrics.replayed.Store(tallyReplays(replays, wall.Now()))
		}
		if !wait.Sleep(ctx, gaugeInterval) {
			return
		}
	}
}
