package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/missing"
	"delay-scheduler/service/cluster/setup"
)

const (
	describeInterval = time.Second
	topicsInterval   = 10 * time.Second
	readTimeout      = 10 * time.Second
	// searchWait is how long a command waits for the search for a DLQ service's last report.
	searchWait = 5 * time.Second

	// The status topic is loaded backwards, in chunks that double from firstChunk to lastChunk records. At most about recentBytes
	// are read for the current reports, and historyBytes for the charts. A member whose report lies further back appears with its
	// next report.
	firstChunk, lastChunk     = 64, 4096
	recentBytes, historyBytes = 8 << 20, 64 << 20
	// recordOverhead is added to each record's size, so that a flood of tiny records also reaches the byte limits.
	recordOverhead = 512
)

var errStalled = fmt.Errorf("no fetch has succeeded for %v", readTimeout)

// watch polls DescribeGroups and reads the status topic. A Reader runs one while its View method is in use.
type watch struct {
	config     *config.Config
	self       *Writer // may be nil
	recentOnly bool
	began      time.Time

	mu          sync.Mutex // guards the fields below, and every inbox
	description description
	inbox       *inbox // nil until the recent reports are loaded
	topicErr    error
	stored      StoredPauses
}

func (w *watch) view(self *Report) *View {
	w.mu.Lock()
	defer w.mu.Unlock()
	in := inputs{group: w.config.Group.ID, description: w.description, inbox: w.inbox, local: inspect.ErrText(w.topicErr), self: self}
	if w.self != nil {
		in.selfHistory = w.self.history
		if why := w.self.failure.Load(); why != nil {
			in.selfErr = *why
		}
	}
	in.stored, in.loadingPauses = w.storedPauses()
	in.tenantMask = setup.TenantMask(w.config)
	return merge(in)
}

// failed reports whether the last attempt to describe the group has failed.
func (w *watch) failed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.description.err != ""
}

func (w *watch) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *watch) run(ctx context.Context) {
	admin, err := setup.Admin(w.config)
	if err != nil {
		w.update(func() { w.description.err = err.Error() })
		return
	}
	defer admin.Close()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { w.describe(ctx, admin) })
	running.Go(func() { w.watchPauses(ctx, admin) })
	if !w.config.Status.Enabled {
		w.update(func() { w.topicErr = errors.New("status.enabled is false; set it to true on every process") })
		return
	}
	for ctx.Err() == nil {
		if err := w.follow(ctx, admin); err != nil && ctx.Err() == nil {
			w.update(func() {
				w.inbox = nil
				w.topicErr = explain(w.config.StatusTopic(), err)
			})
			wait.Sleep(ctx, Interval)
		}
	}
}

// describe keeps the group's description current.
func (w *watch) describe(ctx context.Context, admin *kafkaadmin.Admin) {
	var topics []kafkaadmin.TopicInfo
	var absent []missing.Topic
	var listed time.Time
	var subscribed map[string]bool
	for ; ctx.Err() == nil; wait.Sleep(ctx, describeInterval) {
		limited, cancel := wait.WithTimeout(ctx, readTimeout)
		d := description{asked: time.Now(), sources: map[string]int{}}
		var err error
		d.GroupState, err = admin.DescribeGroup(limited, w.config.Group.ID)
		// Prefer the members' subscriptions as the list of source topics: this process may have only the default configuration.
		if now := subscriptions(d.Members); len(now) > 0 && !maps.Equal(now, subscribed) {
			subscribed = now
			listed = time.Time{}
		}
		if err == nil && time.Since(listed) >= topicsInterval {
			if topics, err = w.sources(limited, admin, subscribed); err == nil {
				listed = time.Now()
			}
			if len(d.Members) == 0 && w.self == nil { // A process without any source topic joins no group.
				absent, _ = missing.Sources(limited, admin, w.config) // A failure only omits a note.
			}
		}
		d.missing = absent
		cancel()
		if err != nil {
			w.update(func() { w.description.err = inspect.ErrText(err) })
			continue
		}
		for _, t := range topics {
			d.sources[t.Name] = t.Partitions
		}
		w.update(func() { w.description = d })
	}
}

func (w *watch) sources(ctx context.Context, admin *kafkaadmin.Admin, subscribed map[string]bool) ([]kafkaadmin.TopicInfo, error) {
	if subscribed == nil {
		return inspect.SourceTopics(ctx, admin, w.config, nil)
	}
	return inspect.Topics(ctx, admin, slices.Collect(maps.Keys(subscribed)))
}

func subscriptions(members []kafkaadmin.GroupMember) map[string]bool {
	topics := map[string]bool{}
	for _, m := range members {
		for _, topic := range cmp.Or(m.Subscription, &kafkaadmin.Subscription{}).Topics {
			topics[topic] = true
		}
	}
	return topics
}

// follow loads the status topic into a new inbox, and keeps reading new records. It returns nil if the log was truncated, so that
// the caller starts over.
func (w *watch) follow(ctx context.Context, admin *kafkaadmin.Admin) error {
	name := w.config.StatusTopic()
	limited, cancel := wait.WithTimeout(ctx, readTimeout)
	bounds, err := admin.Bounds(limited, name)
	cancel()
	if err != nil {
		return err
	}
	fetcher, err := fetch.New(fetch.Options{Options: setup.Cluster(w.config, zap.NewNop()), MaxBytes: 2 * MaxReport}, zap.NewNop(), nil)
	if err != nil {
		return err
	}
	defer fetcher.Close()
	if w.self != nil {
		w.self.Wake() // Write a report now: its timestamp shows the broker's current time.
	}
	in := newInbox(w.config.Group.ID, bounds[0].End)
	var loading sync.WaitGroup
	defer loading.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	load := sync.OnceFunc(func() {
		loading.Go(func() {
			if err := w.load(ctx, fetcher, in, bounds[0]); err != nil {
				stop(err)
			}
		})
	})
	if bounds[0].Start < bounds[0].End { // An empty topic is loaded only after a fetch has succeeded, which proves that the ACLs allow Read.
		load()
	}
	// Fail if no fetch succeeds for readTimeout. The stream's own errors are not enough: it retries forever, may report a lasting
	// error only once, and does not notice that the topic was recreated.
	stalled := time.AfterFunc(readTimeout, func() { stop(errStalled) })
	defer stalled.Stop()
	for b, err := range logread.Batches(ctx, fetcher.Open(name, 0, in.end)) {
		switch {
		case err != nil:
			return err
		case b.Truncated:
			return nil
		case b.Err == nil:
			stalled.Reset(readTimeout)
			w.add(in, b)
			load()
		case kafkaadmin.Refused(b.Err):
			return b.Err
		}
	}
	return logread.ErrEnd
}

func (w *watch) add(in *inbox, b *kafkaio.Batch) {
	for i := range b.Records {
		w.update(func() { in.add(&b.Records[i]) })
	}
}

// load reads the status records that existed before the watch began. It reads the recent ones, searches for the last report of
// a DLQ service, and publishes the inbox. It then reads older records for the history charts.
func (w *watch) load(ctx context.Context, fetcher kafkaio.Recaller, in *inbox, bounds kafkaadmin.Bounds) error {
	log := backwardReader{fetcher: fetcher, topic: w.config.StatusTopic(), bounds: bounds, chunk: firstChunk, each: func(b *kafkaio.Batch) { w.add(in, b) }}
	if err := log.read(ctx, recentFor, recentBytes); err != nil {
		return err
	}
	publish := sync.OnceFunc(func() {
		w.update(func() {
			w.inbox = in
			w.topicErr = nil
		})
	})
	// A group without a DLQ service is searched to the end, so the view waits only for a while.
	limit := searchWait
	if w.self != nil {
		limit = firstWait / 2
	}
	defer time.AfterFunc(limit, publish).Stop()
	err := log.readUntil(ctx, historyFor, historyBytes, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return in.lastDLQ >= 0
	})
	publish()
	if err == nil && !w.recentOnly {
		_ = log.read(ctx, historyFor, historyBytes) // An error only makes the charts cover less time.
	}
	return nil
}

// backwardReader reads a partition in chunks, from its end towards its start.
type backwardReader struct {
	fetcher kafkaio.Recaller
	topic   string
	bounds  kafkaadmin.Bounds // the offsets that are not read yet
	chunk   int64
	each    func(*kafkaio.Batch)

	bytes          int
	oldest, newest int64 // the range of the timestamps read so far
}

// read reads further chunks until the timestamps of all records read so far cover span, or their bytes reach size.
func (r *backwardReader) read(ctx context.Context, span time.Duration, size int) error {
	return r.readUntil(ctx, span, size, func() bool { return false })
}

// readUntil is like read, but also stops once found returns true.
func (r *backwardReader) readUntil(ctx context.Context, span time.Duration, size int, found func() bool) error {
	for r.bounds.End > r.bounds.Start && !found() {
		if r.newest-r.oldest >= span.Milliseconds() || r.bytes >= size {
			break
		}
		chunk := kafkaio.Range{From: max(r.bounds.End-r.chunk, r.bounds.Start), Below: r.bounds.End}
		if err := r.readChunk(ctx, chunk, size); err != nil {
			return err
		}
		r.bounds.End = chunk.From
		r.chunk = min(2*r.chunk, lastChunk)
	}
	return nil
}

func (r *backwardReader) readChunk(ctx context.Context, chunk kafkaio.Range, size int) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stalled := time.AfterFunc(readTimeout, func() { stop(errStalled) })
	defer stalled.Stop()
	for b, err := range logread.Batches(ctx, r.fetcher.Recall(r.topic, 0, offset.TopicID{}, []kafkaio.Range{chunk})) {
		if err == nil && kafkaadmin.Refused(b.Err) {
			err = b.Err
		}
		if err != nil {
			return err
		}
		if b.Err == nil {
			stalled.Reset(readTimeout)
		}
		r.each(b)
		for i := range b.Records {
			rec := &b.Records[i]
			r.bytes += len(rec.Value) + recordOverhead
			r.oldest = min(cmp.Or(r.oldest, rec.Timestamp), rec.Timestamp)
			r.newest = max(r.newest, rec.Timestamp)
		}
		if r.bytes >= 2*size { // Allow twice the size limit before cutting a chunk short, because its newest records come last.
			break
		}
	}
	return nil
}
