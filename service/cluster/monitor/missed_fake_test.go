package monitor

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/sourcelog"
)

// fakeSource is a topic, and a member that owns its partition 0 and scopes names to the partition.
type fakeSource struct {
	t       *testing.T
	monitor *missedMonitor
	stop    func()

	mu         sync.Mutex // guards the fields below
	logs       [][]delay.Record
	pending    map[string]int64  // the offsets in partition 0, by name
	unsurveyed decide.Placements // see NameSurvey.Read
	search     offset.CancelSearch
	surveyed   bool           // see NameSurvey.First
	offline    map[int32]bool // the partitions that cannot be read
	openAt     map[int32]int  // the first offsets of open transactions
	clockAhead time.Duration  // of the brokers'
	waiting    bool
	beside     []scheduler.NameSurvey // further own partitions
	leftAtEnd  int                    // the records that were pending when the wait ended

	lagging, revoked, failing, denied, createTime bool

	writeErr    error
	beforeWrite func() // runs once, before a control record lands
	perRecord   time.Duration
	perRead     time.Duration

	calls, records, controls int
	asked                    []int32 // the partition of each search request
	largestLookup            int
	searches                 int // the calls of Searched
	readsOn                  int // the calls of SearchReadsOn
}

func withWritableSource(t *testing.T, partitions int, test func(*testing.T, *fakeSource, func() string)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSource{t: t, logs: make([][]delay.Record, partitions), pending: map[string]int64{}}
		f.surveyed = true
		f.start()
		defer func() { f.stop() }()
		test(t, f, func() string {
			<-time.After(2 * (missedInterval + missedSettle))
			synctest.Wait()
			for _, trouble := range f.monitor.troubles() {
				require.Equal(t, kafkaio.Trouble{Reason: "missed_cancel", Subject: "a-delay", Detail: trouble.Detail}, trouble)
				return trouble.Detail
			}
			return ""
		})
	})
}

func (f *fakeSource) start() {
	m := newMissedMonitor(f, f, func(string) scheduler.Source {
		return scheduler.Source{Rules: &delay.Rules{MaxDelay: 24 * time.Hour}}
	}, zap.NewNop())
	f.monitor = m
	f.stop = start(f.t, func(ctx context.Context) { m.run(ctx, f, missedInterval) })
}

// restart replaces the member with one that knows only the stored search and the pending records.
func (f *fakeSource) restart(outage func()) {
	f.stop()
	f.do(func() { f.unsurveyed = decide.Placements{} })
	outage()
	f.do(func() {
		f.surveyed = false
		for _, at := range f.pending {
			placed := decide.PlacementOf(&f.logs[0][at])
			placed.Oldest = max(placed.Oldest, f.search.Through)
			f.unsurveyed.Add(placed)
		}
	})
	f.start()
	wait.Signal(f.monitor.wake)
}

func (f *fakeSource) do(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// write appends a cancel or a named record that is due in an hour.
func (f *fakeSource) write(partition int32, header, key, name string) {
	<-time.After(time.Millisecond)
	f.do(func() { f.put(partition, header, key, name) })
}

func (f *fakeSource) put(partition int32, header, key, name string) {
	f.append(partition, []byte(key), []delay.Header{
		{Key: []byte(header), Value: []byte(name)}, {Key: []byte("target-topic"), Value: []byte("a")}, {Key: []byte("delay-ms"), Value: []byte("3600000")},
	})
}

func (f *fakeSource) append(partition int32, key []byte, headers []delay.Header) {
	f.appendRecord(partition, delay.Outgoing{Key: key, Headers: headers})
}

func (f *fakeSource) appendRecord(partition int32, out delay.Outgoing) {
	rec := delay.Record{
		Topic: "a-delay", Partition: partition, Offset: int64(len(f.logs[partition])), Timestamp: time.Now().UnixMilli(), AppendTime: !f.createTime,
		Key: out.Key, Value: out.Value, Headers: out.Headers,
	}
	f.logs[partition] = append(f.logs[partition], rec)
	if partition == 0 {
		f.apply(&rec)
	}
}

// apply does what the loop of partition 0 does with a record.
func (f *fakeSource) apply(rec *delay.Record) {
	e := delay.EffectOf(rec)
	if !e.Copy {
		f.unsurveyed.Add(decide.PlacementOf(rec))
	}
	delete(f.pending, string(e.Name))
	if e.Kind == delay.Replaces {
		f.pending[string(e.Name)] = rec.Offset
	}
}

// carry appends a copy of a record.
func (f *fakeSource) carry(partition int32, at int64) {
	out := delay.CopyOf(&f.logs[partition][at], [16]byte{1})
	f.append(partition, out.Key, out.Headers)
}

func (f *fakeSource) names() (pending []string) {
	f.do(func() { pending = slices.Sorted(maps.Keys(f.pending)) })
	return pending
}

// await makes records wait for the search, and returns how long they did.
func (f *fakeSource) await() time.Duration {
	began := time.Now()
	f.do(func() { f.waiting = true })
	wait.Signal(f.monitor.wake)
	for waiting := true; ; <-time.After(10 * time.Millisecond) {
		synctest.Wait()
		f.do(func() { waiting = f.waiting })
		if !waiting || time.Since(began) >= time.Minute {
			return time.Since(began)
		}
	}
}

func (f *fakeSource) SurveyNames(yield func(scheduler.NameSurvey) bool) {
	f.do(func() {
		if f.revoked {
			return
		}
		s := scheduler.NameSurvey{Topic: "a-delay", Ready: true, Waiting: f.waiting, Position: int64(len(f.logs[0])), Read: f.unsurveyed}
		s.First, s.At, s.Search = !f.surveyed, time.Now().Add(f.clockAhead).UnixMilli(), f.search
		f.surveyed, f.unsurveyed = true, decide.Placements{}
		for _, at := range f.pending {
			placed := decide.PlacementOf(&f.logs[0][at])
			if c, err := delay.ReadCopy(&f.logs[0][at]); err == nil && !c.For([16]byte{1}, 0) {
				placed.Foreign = true
			}
			s.Pending.Add(placed)
		}
		if f.lagging {
			s.Position--
		}
		s.Searched = func(search offset.CancelSearch) {
			f.do(func() {
				f.searches++
				if search.Through != 0 {
					f.search = search
				}
				if f.waiting {
					f.waiting, f.leftAtEnd = false, len(f.pending)
				}
			})
		}
		yield(s)
		for i, other := range f.beside {
			yield(other)
			f.beside[i].First = other.First && !other.Ready
		}
	})
}

func (f *fakeSource) SearchReadsOn() { f.do(func() { f.readsOn++ }) }

func (f *fakeSource) Holders(_ context.Context, _ string, _ int32, names []scheduler.KeyedName) (offsets []int64) {
	f.do(func() {
		f.largestLookup = max(f.largestLookup, len(names))
		for _, n := range names {
			at, found := f.pending[string(n.Name)]
			if !found || !bytes.Equal(f.logs[0][at].Key, n.Key) {
				at = -1
			}
			offsets = append(offsets, at)
		}
	})
	return offsets
}

func (f *fakeSource) CancelHolders(_ context.Context, _ string, _ int32, holders map[int64]scheduler.KeyedName, _ []byte) (err error) {
	f.do(func() {
		if err = f.writeErr; err != nil {
			return
		}
		f.controls++
		if before := f.beforeWrite; before != nil {
			f.beforeWrite = nil
			before()
		}
		maps.DeleteFunc(f.pending, func(_ string, at int64) bool { return holders[at].Name != nil })
	})
	return err
}

func (f *fakeSource) Append(_ context.Context, _ string, partition int32, records []delay.Outgoing) (_ int64, err error) {
	f.do(func() {
		if err = f.writeErr; err == nil {
			f.asked = append(f.asked, partition)
			f.appendRecord(partition, records[0])
		}
	})
	return 0, err
}

func (f *fakeSource) bounds(_ context.Context, since time.Time, _ []string) (map[string]map[int32]kafkaadmin.Bounds, error) {
	all := map[int32]kafkaadmin.Bounds{}
	f.do(func() {
		f.calls++
		for p, log := range f.logs {
			start := slices.IndexFunc(log, func(r delay.Record) bool { return r.Timestamp >= since.UnixMilli() })
			if start < 0 {
				start = len(log)
			}
			stable, isOpen := f.openAt[int32(p)]
			if !isOpen {
				stable = len(log)
			}
			all[int32(p)] = kafkaadmin.Bounds{Start: int64(start), End: int64(len(log)), Stable: int64(stable)}
		}
	})
	return map[string]map[int32]kafkaadmin.Bounds{"a-delay": all}, nil
}

func (f *fakeSource) access(context.Context, string) (a access, _ error) {
	f.do(func() { a = access{topicID: [16]byte{1}, denied: f.denied} })
	return a, nil
}

func (f *fakeSource) progress(context.Context, scheduler.Source, delay.Position) sourcelog.EarlierRules {
	return sourcelog.Unlisted{}
}

func (f *fakeSource) sample(ctx context.Context, topic string, partition int32, from, below int64, yield func(*delay.Record)) error {
	return f.read(ctx, topic, partition, []kafkaio.Range{{From: from, Below: below}}, func(rec *delay.Record) bool {
		yield(rec)
		return true
	})
}

func (f *fakeSource) read(ctx context.Context, _ string, partition int32, ranges []kafkaio.Range, yield func(*delay.Record) bool) error {
	var log []delay.Record
	var failing bool
	var perRecord, perRead time.Duration
	f.do(func() {
		log, failing, perRecord, perRead = f.logs[partition], f.failing || f.offline[partition], f.perRecord, f.perRead
	})
	if perRead > 0 && !wait.Sleep(ctx, perRead) {
		return ctx.Err()
	}
	if failing {
		return errors.New("no leader")
	}
	for _, r := range ranges {
		for at := r.From; at < r.Below; at++ {
			f.do(func() { f.records++ })
			if perRecord > 0 && !wait.Sleep(ctx, perRecord) {
				return ctx.Err()
			}
			if !yield(&log[at]) {
				return nil
			}
		}
	}
	return nil
}

func (*fakeScheduler) SurveyNames(func(scheduler.NameSurvey) bool) {}

func (*fakeScheduler) SearchReadsOn() {}

func (*fakeScheduler) Holders(context.Context, string, int32, []scheduler.KeyedName) []int64 {
	return nil
}

func (*fakeScheduler) CancelHolders(context.Context, string, int32, map[int64]scheduler.KeyedName, []byte) error {
	return nil
}
