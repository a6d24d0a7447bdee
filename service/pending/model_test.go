package pending

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/scheduler"
)

const (
	modelTopic = "orders-delay"
	modelBase  = int64(1_700_000_000_000)
	modelRuns  = 80 // the longest time, in ms, for which the model's scheduler runs
)

var (
	modelID     = offset.TopicID{7}
	modelSource = scheduler.Source{Rules: &delay.Rules{MaxDelay: time.Hour}, Fingerprint: 42}
)

// memoryLog has the records of each partition, and serves them in small batches.
type memoryLog [][]delay.Record

type memoryStream chan kafkaio.Batch

func (s memoryStream) Batches() <-chan kafkaio.Batch { return s }
func (s memoryStream) Close()                        {}

func (l memoryLog) OpenLog(_ string, partition int32, _ offset.TopicID, from int64) kafkaio.Stream {
	records := l[partition]
	for len(records) > 0 && records[0].Offset < from {
		records = records[1:]
	}
	s := make(memoryStream, len(records))
	for batch := range slices.Chunk(records, 7) {
		s <- kafkaio.Batch{Records: batch, Next: batch[len(batch)-1].Offset + 1}
	}
	return s
}

func (l memoryLog) ResumeSparse(topic string, partition int32, id offset.TopicID, from int64, _ offset.Position, skipTo func(int64) int64) kafkaio.Stream {
	s := l.OpenLog(topic, partition, id, from).(memoryStream)
	for range len(s) {
		b := <-s
		b.Records = slices.DeleteFunc(slices.Clone(b.Records), func(r delay.Record) bool { return skipTo(r.Offset) > r.Offset })
		s <- b
	}
	return s
}

func (l memoryLog) Recall(topic string, partition int32, id offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	s := l.OpenLog(topic, partition, id, ranges[0].From).(memoryStream)
	close(s)
	return s
}

// truth is the model's expected state of a record.
type truth struct {
	at                delay.Position
	due               int64
	key, name, target string
	refused           bool
	state             State
	endedBy           int64 // the first record that cancels or replaces it; 0: none
	sent              bool
}

func header(key, value string) delay.Header {
	return delay.Header{Key: []byte(key), Value: []byte(value)}
}

// generate returns a random log, and each record's state as it follows from the log without a commit.
func generate(r *rand.Rand, partition int32) (log []delay.Record, all []*truth) {
	names, next := 1+r.IntN(60), int64(0)
	end := func(is func(*truth) bool) {
		for _, t := range all {
			if is(t) && t.endedBy == 0 {
				t.state, t.endedBy = StateCancelled, next
			}
		}
	}
	for range 1 + r.IntN(150) {
		next += 1 + int64(r.IntN(8)/7) // Gaps stand for transaction markers.
		t := &truth{at: delay.Position{Topic: modelTopic, Partition: partition, Offset: next}, key: fmt.Sprint("k", r.IntN(5)), state: StatePending}
		rec := delay.Record{Topic: modelTopic, Partition: partition, Offset: next, Timestamp: modelBase + int64(r.IntN(50)), Key: []byte(t.key)}
		t.due, t.target, t.refused = rec.Timestamp, "orders-dlq", true
		name := fmt.Sprint("n", r.IntN(names))
		switch kind := r.IntN(20); {
		case kind < 3:
			rec.Headers = []delay.Header{header(delay.HeaderDelayCancel, name)}
			end(func(t *truth) bool { return t.name == name })
			t = nil
		case kind < 5:
			c := delay.Control{Topic: modelTopic, TopicID: modelID.String(), Partition: partition, Offsets: []int64{r.Int64N(next)}}
			if kind == 3 {
				c.TopicID = offset.TopicID{8}.String()
			} else {
				end(func(t *truth) bool { return t.at.Offset == c.Offsets[0] })
				t = nil
			}
			rec.Value, rec.Headers = c.Record().Value, c.Record().Headers
		case kind == 5:
			rec.Headers = []delay.Header{header(delay.HeaderDelayCancel, name), header(delay.HeaderDelayName, name)}
		default:
			if kind > 6 {
				ms := int64(r.IntN(50))
				t.due, t.target, t.refused = rec.Timestamp+ms, fmt.Sprint("t", r.IntN(3)), false
				rec.Headers = []delay.Header{header(delay.HeaderTargetTopic, t.target), header(delay.HeaderDelayMS, strconv.FormatInt(ms, 10))}
			}
			if kind%3 != 1 {
				end(func(t *truth) bool { return t.name == name })
				t.name, rec.Headers = name, append(rec.Headers, header(delay.HeaderDelayName, name))
			}
		}
		if log = append(log, rec); t != nil {
			all = append(all, t)
		}
	}
	return log, all
}

// schedule simulates a scheduler that has read part of the log, and returns its commit.
func schedule(tb testing.TB, r *rand.Rand, all []*truth, progress *memoryProgress) connection.Committed {
	if r.IntN(5) == 0 {
		return connection.Committed{Offset: -1}
	}
	tracker := offset.New(offset.Options{TopicID: modelID, Fingerprint: modelSource.Fingerprint})
	tracker.MarkExtended()
	var hold *offset.Hold
	if r.IntN(3) == 0 {
		hold = &offset.Hold{Below: r.Int64N(80), Due: modelBase + r.Int64N(60), Decided: r.IntN(2) == 0, Since: modelBase + r.Int64N(30)}
		tracker.SetHold(hold)
	}
	type indexed struct {
		*truth

		due  int64
		lane uint64
	}
	var index []indexed
	read := r.IntN(len(all) + 1)
	for i, t := range all {
		fate, in := hold.Fate(t.at.Offset, t.due), indexed{t, t.due, offset.LaneOf(t.target)}
		if t.state == StatePending {
			t.state = [...]State{offset.Free: StatePending, offset.Kept: StateHeld, offset.Dropped: StateDone, offset.Released: StatePending}[fate]
		}
		switch {
		case i >= read, fate == offset.Dropped:
			continue
		case fate == offset.Kept:
			tracker.Keep(t.at.Offset)
			continue
		case fate == offset.Released:
			in.lane = offset.HeldLane
		case t.refused:
			in.due = offset.Refused
		}
		tracker.Read(t.at.Offset, in.due, in.lane, false)
		index = append(index, in)
	}
	// The scheduler applies only some of the cancels that it has read, to simulate that the others came too late.
	for _, t := range all[:read] {
		if t.endedBy > 0 && t.endedBy < tracker.Next() && r.IntN(3) > 0 {
			tracker.Cancel(t.at.Offset)
		}
	}
	slices.SortStableFunc(index, func(a, b indexed) int { return cmp.Compare(a.due, b.due) })
	now := modelBase + r.Int64N(modelRuns)
	for _, in := range index {
		if in.due > now {
			break
		}
		if tracker.Due(in.at.Offset, in.due); r.IntN(6) > 0 && tracker.IsPending(in.at.Offset) {
			tracker.Complete(in.at.Offset, in.due)
			in.state, in.sent = StateDone, true
		}
		if r.IntN(40) == 0 {
			commitExactly(tb, tracker, progress, true)
		}
	}
	tracker.Postpone(r.IntN(4) == 0) // If true, the commit does not say up to which due time records were sent.
	return commitExactly(tb, tracker, progress, r.IntN(2) == 0)
}

func randomFilter(r *rand.Rand) (f Filter, matches func(*truth) bool) {
	key, name, target := fmt.Sprint("k", r.IntN(5)), fmt.Sprint("n", r.IntN(5)), fmt.Sprint("t", r.IntN(3))
	switch r.IntN(6) {
	case 0:
		return Filter{Key: []byte(key)}, func(t *truth) bool { return t.key == key }
	case 1:
		return byName(name), func(t *truth) bool { return t.name == name }
	case 2:
		f = Filter{Targets: []string{target, "*-dlq"}, DueFrom: time.UnixMilli(modelBase + 20), DueBefore: time.UnixMilli(modelBase + 70)}
		return f, func(t *truth) bool {
			return (t.target == target || t.refused) && t.due >= modelBase+20 && t.due < modelBase+70
		}
	}
	return Filter{}, func(*truth) bool { return true }
}

// checkStates compares the state that Show reports for each record with the model.
func checkStates(t *testing.T, seed uint64, s *Service, p *Partition, log Log, all []*truth) {
	fd := &finder{log: log, p: p, filter: &Filter{}, count: &readCount{}}
	for _, rec := range all {
		fd.offsets = append(fd.offsets, rec.at.Offset)
	}
	if len(all) == 0 {
		return
	}
	info, _ := offset.Inspect(p.commit.Metadata)
	require.NoError(t, fd.run(t.Context(), func(w *matchSet) error {
		for _, rec := range all {
			st, e := s.statusOf(w, rec.at.Offset, time.Now()), w.find(rec.at.Offset)
			where := fmt.Sprintf("seed %d: %+v is %+v", seed, rec, st)
			if rec.endedBy == 0 || e.is(dropped) {
				require.True(t, st.state == rec.state || e.is(dropped) && st.state == StateDone, where)
				continue
			}
			require.Equal(t, rec.endedBy, st.endedBy.Offset, where)
			require.Contains(t, []State{StateCancelled, StateReplaced, StateUnknown}, st.state, where)
			// A cancelled record that was sent must be reported as unknown. One that the commit proves unsent, by its later due
			// time, must not.
			switch {
			case rec.sent:
				require.Equal(t, StateUnknown, st.state, where)
			case !rec.refused && rec.due > modelBase+modelRuns && rec.at.Offset >= p.from && (info.Progress == nil || !info.Progress.RollbackHolds):
				require.NotEqual(t, StateUnknown, st.state, where)
			}
		}
		return nil
	}))
}

func TestScanOfRandomLogsMatchesReferenceModel(t *testing.T) {
	chains := 0
	for seed := range testseed.Range(t, 600) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := &Service{config: config.Default(), capacity: 1 << r.IntN(10), parallel: defaultParallel}
		filter, matches := randomFilter(r)
		snap, log := &snapshot{}, memoryLog{}
		var want []*truth
		counts, wantCounts := map[*Partition]*Count{}, map[*Partition]int64{}
		for n := range int32(1 + r.IntN(3)) {
			records, all := generate(r, n)
			end := records[len(records)-1].Offset + 1
			progress := &memoryProgress{}
			p := NewPartition(modelSource, kafkaadmin.TopicInfo{Name: modelTopic, ID: modelID}, n, kafkaadmin.Bounds{End: end, Stable: end}, schedule(t, r, all, progress), time.Now())
			if p.Unreadable() != nil {
				chains++
				checkUnknown(t, seed, s, p, append(log, records), all)
				progress.loader(nil).Load(t.Context(), []*Partition{p})
			}
			snap.partitions, log, counts[p] = append(snap.partitions, p), append(log, records), &Count{}
			checkStates(t, seed, s, p, log, all)
			all = slices.DeleteFunc(all, func(t *truth) bool { return t.state != StatePending && t.state != StateHeld })
			wantCounts[p] = int64(len(all))
			want = append(want, slices.DeleteFunc(all, func(t *truth) bool { return !matches(t) })...)
		}
		slices.SortStableFunc(want, func(a, b *truth) int { return cmp.Compare(a.due, b.due) })

		var got []*truth
		for q := (Query{Filter: filter, Limit: 5 + r.IntN(60)}); ; {
			l, err := s.list(t.Context(), log, snap, q, nil)
			require.NoError(t, err)
			for _, rec := range l.Records {
				got = append(got, &truth{at: rec.Position, due: rec.Due.UnixMilli(), key: *rec.Key, name: rec.Name, target: rec.Target, refused: rec.Refused != "", state: rec.State})
			}
			if q.Cursor = l.Next; l.Next == "" {
				break
			}
			require.Len(t, l.Records, q.Limit)
		}
		require.Equal(t, append([]*truth(nil), want...), got, "seed %d", seed)

		stats, err := s.stats(t.Context(), log, snap, StatsQuery{Filter: filter}, nil)
		require.NoError(t, err)
		require.EqualValues(t, len(want), stats.Pending, "seed %d", seed)
		CountAll(t.Context(), log, counts, 1000, nil)
		for p, c := range counts {
			require.Equal(t, wantCounts[p], c.Pending, "seed %d", seed)
			require.True(t, c.All)
		}
	}
	require.Greater(t, chains, 100)
}

// checkUnknown checks the listing of a partition whose progress records cannot be read.
func checkUnknown(t *testing.T, seed uint64, s *Service, p *Partition, log Log, all []*truth) {
	l, err := s.list(t.Context(), log, &snapshot{partitions: []*Partition{p}}, Query{Limit: MaxLimit}, nil)
	require.NoError(t, err)
	listed := map[delay.Position]State{}
	for _, rec := range l.Records {
		require.NotEqual(t, StatePending, rec.State, "seed %d", seed)
		listed[rec.Position] = rec.State
	}
	for _, rec := range all {
		if want, waits := map[State]State{StatePending: StateUnknown, StateHeld: StateHeld}[rec.state]; waits {
			require.Equal(t, want, listed[rec.at], "seed %d: %+v", seed, rec)
		}
	}
}

// uniform returns a partition of n records that are all pending, each with its own target.
func uniform(n int, named bool) (*Partition, memoryLog) {
	records := make([]delay.Record, n)
	for i := range records {
		records[i] = delay.Record{Topic: modelTopic, Offset: int64(i), Timestamp: modelBase, Key: []byte("k"), Headers: []delay.Header{
			header(delay.HeaderTargetTopic, fmt.Sprint("t", i)), header(delay.HeaderDelayMS, strconv.Itoa(i)),
		}}
		if named {
			records[i].Headers = append(records[i].Headers, header(delay.HeaderDelayName, strconv.Itoa(i)))
		}
	}
	bounds := kafkaadmin.Bounds{End: int64(n), Stable: int64(n)}
	return NewPartition(modelSource, kafkaadmin.TopicInfo{Name: modelTopic}, 0, bounds, connection.Committed{Offset: -1}, time.Now()), memoryLog{records}
}

func TestScanStaysWithinMemoryLimitAndFindsAllRecords(t *testing.T) {
	const n, capacity = 2000, 800
	for _, named := range []bool{false, true} {
		p, log := uniform(n, named)
		s := &finder{log: log, p: p, filter: &Filter{}, capacity: capacity, count: &readCount{}}
		found := 0

		require.NoError(t, s.run(t.Context(), func(w *matchSet) error {
			require.LessOrEqual(t, len(w.targets)*targetCost, capacity)
			found += len(w.entries)
			return nil
		}))

		require.Equal(t, n, found)
		require.True(t, named || s.count.read.Load() <= 2*n)
	}
}

func TestStatsCapTargetListAndCountRecordsByDueTime(t *testing.T) {
	p, log := uniform(2500, false)
	q := StatsQuery{Filter: Filter{DueFrom: time.UnixMilli(modelBase)}, Step: time.Second}

	stats, err := (&Service{capacity: DefaultCapacity, parallel: defaultParallel}).stats(t.Context(), log, &snapshot{partitions: []*Partition{p}}, q, nil)

	require.NoError(t, err)
	require.Len(t, stats.Targets, maxTargets)
	require.EqualValues(t, 1500, stats.OtherTargets)
	for i, want := range []int64{0, 1000, 1000, 500, 0} {
		require.Equal(t, want, stats.Histogram[i].Count)
	}
}

func TestListingReturnsErrorIfContextIsCancelledMidway(t *testing.T) {
	p, log := uniform(10, true)
	p.end++ // The scan now waits for a record that never comes.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	_, err := (&Service{capacity: 100, parallel: defaultParallel}).list(ctx, log, &snapshot{partitions: []*Partition{p}}, Query{}, func(_, _ int64) { cancel() })

	require.ErrorIs(t, err, context.Canceled)
}

func FuzzCursor(f *testing.F) {
	f.Add(rank{modelBase, delay.Position{Topic: modelTopic, Offset: 3}}.cursor())
	f.Add("MS9hLzAvMA=")
	f.Fuzz(func(t *testing.T, cursor string) {
		if r, err := parseCursor(cursor); err == nil && r != nil {
			require.Equal(t, cursor, r.cursor())
		}
	})
}
