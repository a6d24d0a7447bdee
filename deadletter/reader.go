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

	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// Logs opens partitions for the reader.
type Logs interface {
	// OpenLog reads a partition of the topic with that id from an offset on, -1 being the
	// log's start, and nothing of another topic that has its name.
	OpenLog(topic string, partition int32, id offset.TopicID, from int64) scheduler.Stream
}

// ReaderOptions say how dead letters are read.
type ReaderOptions struct {
	// Cluster gives the cluster's id, which nobody knows before a broker answers.
	Cluster func(ctx context.Context) (string, error)
	// History gives Page.History. Nil, or -1: the log end in the first fetch.
	History func(ctx context.Context, log Log) (int64, error)
	// Retention is how long after its arrival an incident is kept. 0: for good.
	Retention time.Duration
	// Memory is what incidents may take that are not written yet. 0: 16 MiB.
	Memory int64
	// Mask are patterns of the names whose values are not written down where a message
	// quotes them.
	Mask []string
	// Desk says how things stand, for the metrics. Nil: there are none.
	Desk Standing
}

// Standing is what the metrics ask of a store.
type Standing interface {
	Groups(ctx context.Context, f Filter, states []GroupState) ([]Group, error)
	Replays(ctx context.Context, most int) ([]Replay, error)
}

// readerMemory is some 20,000 incidents: more in one transaction makes it no faster.
const readerMemory = 16 << 20

// Reader reads the partitions that a group gives it, and writes down what died. Each has
// a goroutine (reading); one more writes what all of them have read, in as few transactions
// as it can (writer.go). How far a partition is read is in the store, in the transaction
// that has its incidents: so a crash neither repeats nor loses one. The group only shares
// the partitions out, and its commits only show the lag.
type Reader struct {
	opts    ReaderOptions
	mask    *Mask
	logs    Logs
	in      Intake
	notify  func([]News)
	log     *zap.Logger
	metrics *readerMetrics
	tray    *tray
	// What is the matter with the store when we write, and when we ask; nil: nothing. It may
	// be full, and then only one of them goes well.
	writing, asking atomic.Pointer[string]

	halt context.CancelFunc
	work sync.WaitGroup

	mu       sync.Mutex // guards what follows; never held while anything is waited for
	session  scheduler.Session
	readings []*reading // of the last assignment; after a release they are over
	stopping bool
}

var _ scheduler.Handler = (*Reader)(nil)

// NewReader makes a reader without partitions, which looks after the store from now on. A
// membership drives it; Stop ends it. notify hears what became of groups and must not
// block. A nil registerer gives no metrics.
func NewReader(o ReaderOptions, logs Logs, in Intake, notify func([]News), log *zap.Logger, reg prometheus.Registerer) (*Reader, error) {
	if o.Cluster == nil || o.Retention < 0 || o.Memory < 0 {
		return nil, errors.New("create a dead-letter reader: Cluster is required, and Retention and Memory must not be negative")
	}
	if o.Memory == 0 {
		o.Memory = readerMemory
	}
	r := &Reader{opts: o, mask: NewMask(o.Mask), logs: logs, in: in, notify: notify, log: log.Named("deadletter"), tray: newTray(o.Memory)}
	r.metrics = newReaderMetrics(r, reg)
	ctx, halt := context.WithCancel(context.Background())
	r.halt = halt
	r.work.Go(func() { r.write(ctx) })
	r.work.Go(func() { r.showProgress(ctx) })
	r.work.Go(func() { r.expire(ctx) })
	r.work.Go(func() { r.count(ctx) })
	return r, nil
}

// Quiesce implements scheduler.Handler. What was read may still be written: if somebody
// else has done so meanwhile, the store refuses it.
func (r *Reader) Quiesce(ctx context.Context) {
	r.mu.Lock()
	r.session = nil
	r.mu.Unlock()
	r.close(ctx)
}

// Assign implements scheduler.Handler.
func (r *Reader) Assign(s scheduler.Session, claims []scheduler.Claim) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping {
		return
	}
	r.abandon(claims)
	r.session, r.readings = s, make([]*reading, 0, len(claims))
	for _, c := range claims {
		r.readings = append(r.readings, r.begin(c))
	}
}

func (r *Reader) begin(c scheduler.Claim) *reading {
	ctx, end := context.WithCancel(context.Background())
	p := &reading{
		r: r, claim: c, end: end, done: make(chan struct{}),
		log: r.log.With(zap.String("topic", c.Topic), zap.Int32("partition", c.Partition)),
	}
	p.stored.Store(-1)
	p.told.Store(c.Committed)
	go p.run(ctx)
	return p
}

// abandon counts what went with topics that are not there any more: it was not read, and
// nobody will. The caller holds the mutex.
func (r *Reader) abandon(claims []scheduler.Claim) {
	now := map[string]offset.TopicID{}
	for _, c := range claims {
		now[c.Topic] = c.TopicID
	}
	for _, p := range r.readings {
		if id, ok := now[p.claim.Topic]; ok && !id.Matches(p.claim.TopicID) {
			p.lose("the topic was recreated before it was fully read")
		}
	}
}

// Release implements scheduler.Handler.
func (r *Reader) Release(ctx context.Context) {
	r.close(ctx)
	if r.writing.Load() == nil {
		r.tray.settle(ctx)
	}
	select {
	case <-r.commit():
	case <-time.After(lastCommit):
	}
}

// Drain is the first half of a stop: what was read is written until ctx ends, and nothing
// is assigned any more.
func (r *Reader) Drain(ctx context.Context) {
	r.mu.Lock()
	r.stopping = true
	r.mu.Unlock()
	r.Release(ctx)
}

// Stop ends everything. What is not written is read again after the next start.
func (r *Reader) Stop() {
	r.mu.Lock()
	r.stopping = true
	r.mu.Unlock()
	r.close(context.Background())
	r.halt()
	r.work.Wait()
}

// close ends all readings.
func (r *Reader) close(ctx context.Context) {
	all := r.current()
	for _, p := range all {
		p.end()
	}
	for _, p := range all {
		select {
		case <-p.done:
		case <-ctx.Done():
			return
		}
	}
}

// current are the partitions of the last assignment.
func (r *Reader) current() []*reading {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readings
}

// lastCommit is how long an answer to the last commits is awaited. Nothing depends on it.
const lastCommit = time.Second

// showEvery is how often the group hears how far we are.
const showEvery = time.Second

func (r *Reader) showProgress(ctx context.Context) {
	for rest(ctx, showEvery) {
		r.commit()
	}
}

// commit tells the group how far its partitions are read, so that its lag can be seen. The
// channel is closed when it has answered.
func (r *Reader) commit() (answered <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var commits []scheduler.Commit
	var open sync.WaitGroup
	for _, p := range r.readings {
		at := p.stored.Load()
		if at < 0 || at == p.told.Load() || r.session == nil {
			continue
		}
		p.told.Store(at)
		open.Add(1)
		commits = append(commits, scheduler.Commit{Topic: p.claim.Topic, Partition: p.claim.Partition, Offset: at, Done: func(err error) {
			if err != nil {
				p.told.Store(-1) // Try again, or the lag stays until the next dead letter.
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
	go func() { // ends with the answers, and every commit gets one
		open.Wait()
		close(done)
	}()
	return done
}

// Trouble is what keeps dead letters from being written down.
type Trouble struct{ Reason, Subject, Detail string }

// The reasons.
const (
	TroubleStore  = "incident_store"
	TroubleUnread = "dead_letters_unread"
)

// TroubleReasons lists all that Troubles may name.
func TroubleReasons() []string { return []string{TroubleStore, TroubleUnread} }

// Troubles lists what is the matter.
func (r *Reader) Troubles() (all []Trouble) {
	if why := cmp.Or(r.writing.Load(), r.asking.Load()); why != nil {
		all = append(all, Trouble{Reason: TroubleStore, Detail: *why + ": dead letters wait in their topics until it is back"})
	}
	for _, p := range r.current() {
		if why := cmp.Or(p.refusal.Load(), p.trouble.Load()); why != nil {
			all = append(all, Trouble{Reason: TroubleUnread, Subject: fmt.Sprintf("%s/%d", p.claim.Topic, p.claim.Partition), Detail: *why})
		}
	}
	return all
}

// note keeps what a store has answered, and gives it on.
func note(trouble *atomic.Pointer[string], err error) error {
	switch {
	case err == nil:
		trouble.Store(nil)
	case away(err):
		trouble.Store(new(err.Error()))
	}
	return err
}

// away says that the store cannot take anything now, whatever it is.
func away(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

// rest waits, and is false when ctx has ended.
func rest(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
