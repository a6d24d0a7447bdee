package offset

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// memoryLog is an in-memory progress topic.
type memoryLog struct {
	values [][]byte
	bytes  int
	err    error
}

func (m *memoryLog) AppendProgress(_ context.Context, _ string, _ int32, _, value []byte) (Address, error) {
	m.values, m.bytes = append(m.values, value), m.bytes+len(value)
	return Address{Topic: "progress", Offset: int64(len(m.values) - 1)}, m.err
}

func (m *memoryLog) ReadProgress(_ context.Context, at Address) ([]byte, error) {
	if at.Offset >= int64(len(m.values)) {
		return nil, ErrProgressGone
	}
	return m.values[at.Offset], nil
}

// tryCommit writes the progress records that the tracker's next commit needs. It returns that commit, and whether it fits.
func tryCommit(t testing.TB, tr *Tracker, log *memoryLog, limit int, batch []int64, now int64) (Encoded, bool) {
	t.Helper()
	j := tr.Journal()
	for range 1000 {
		w := j.NextWrite(limit, now, time.Hour)
		if w == nil {
			if enc, ok := j.Encode(limit, batch, now); ok {
				j.Committing()
				return enc, true
			}
			w = j.WriteNow(limit, now)
		}
		if w == nil {
			break
		}
		require.NoError(t, w.Run(t.Context(), log, "a-delay", 0))
		j.Finish(w)
	}
	return Encoded{}, false
}

// commitExactly is like tryCommit, for a commit that must fit.
func commitExactly(t testing.TB, tr *Tracker, log *memoryLog, limit int) Encoded {
	t.Helper()
	enc, fits := tryCommit(t, tr, log, limit, nil, 0)
	require.True(t, fits, "no commit fits")
	return enc
}

// commitAlone returns a commit that needs no progress record.
func commitAlone(t testing.TB, tr *Tracker, limit int) Encoded {
	t.Helper()
	log := new(memoryLog)
	enc := commitExactly(t, tr, log, limit)
	require.Empty(t, log.values)
	return enc
}

func load(t testing.TB, enc Encoded, log *memoryLog) *Set {
	t.Helper()
	s, err := Decode(enc.Metadata, TopicID{}, enc.Offset)
	require.NoError(t, err)
	s, err = s.Load(t.Context(), log)
	require.NoError(t, err)
	return s
}

// asFallback decodes a commit like a reader that has lost the progress topic.
func asFallback(t testing.TB, enc Encoded) *Set {
	t.Helper()
	s, err := Decode(enc.Metadata, TopicID{}, enc.Offset)
	require.NoError(t, err)
	return s.WithoutProgress(s.Fingerprint, 0)
}

// partlyDone returns a tracker that has read n records. The first stays pending, and each other one does with probability 1/every.
func partlyDone(n int64, every int) *Tracker {
	r, tr := rand.New(rand.NewPCG(1, 2)), New(Options{})
	for at := range n {
		if at == 0 || r.IntN(every) == 0 {
			tr.Read(at, 2000, 7, false)
			continue
		}
		tr.Read(at, 1000, 7, false)
		tr.Due(at, 1000)
		tr.Complete(at, 1000)
	}
	return tr
}

// journalModel drives a tracker and its journal, and compares each commit with a map of the completed offsets.
type journalModel struct {
	t     *testing.T
	r     *rand.Rand
	log   memoryLog
	limit int
	tr    *Tracker
	write *Write

	now, end  int64
	due       map[int64]int64 // the due time of each record in the log
	completed map[int64]bool  // true if the record was completed, false if it was cancelled
	expired   map[int64]bool  // the records that were passed to MarkExpired
	indexed   []int64
	open      []int64

	commit Encoded
	saved  map[int64]bool
	atCall map[int64]bool // the completed records at the call of WriteNow
}

func (m *journalModel) read(n int) {
	for at := m.tr.SkipTo(m.tr.Next()); n > 0; at, n = m.tr.SkipTo(at+1), n-1 {
		if at >= m.end {
			if m.r.IntN(2000) == 0 {
				at += 20_000
			}
			m.end, m.due[at] = at+1, m.now+m.r.Int64N([]int64{10, 300, 3000}[m.r.IntN(3)])
		}
		due, exists := m.due[at]
		if !exists {
			m.tr.Advance(at + 1)
			continue
		}
		_, ended := m.completed[at]
		if done := m.tr.Read(at, due, 7, false); done != ended {
			m.t.Fatalf("offset %d: done is %t", at, done)
		} else if !done && at%50 == 0 { // It is dead-lettered without waiting for its due time.
			m.tr.MarkExpired(at, due)
			m.open, m.expired[at] = append(m.open, at), true
		} else if !done {
			delete(m.expired, at)
			m.indexed = append(m.indexed, at)
		}
	}
}

func (m *journalModel) complete(at int64) {
	due := m.due[at]
	if m.expired[at] {
		due = Refused
		m.tr.Due(at, due)
	}
	m.tr.Complete(at, due)
}

func (m *journalModel) work() {
	m.now += m.r.Int64N(30)
	slices.SortFunc(m.indexed, func(a, b int64) int { return Key{m.due[a], a}.Compare(Key{m.due[b], b}) })
	for ; len(m.indexed) > 0 && m.due[m.indexed[0]] <= m.now; m.indexed = m.indexed[1:] {
		m.tr.Due(m.indexed[0], m.due[m.indexed[0]])
		m.open = append(m.open, m.indexed[0])
	}
	share := m.r.IntN(4)
	m.open = slices.DeleteFunc(m.open, func(at int64) bool {
		if m.r.IntN(3) >= share {
			return false
		}
		if m.tr.IsPending(at) {
			m.completed[at] = true
		}
		m.complete(at)
		return true
	})
	for range m.r.IntN(20) {
		if at := m.r.Int64N(m.end + 1); m.tr.Cancel(at) {
			m.completed[at] = false
		}
	}
}

func (m *journalModel) finishWrite(j *Journal) {
	if m.log.err = nil; m.r.IntN(8) == 0 {
		m.log.err = errors.New("no acknowledgement")
	}
	require.Equal(m.t, m.log.err != nil && len(m.write.delta)+len(m.write.part)+len(m.write.batch) > 0, m.write.Run(m.t.Context(), &m.log, "a-delay", 0) != nil)
	j.Finish(m.write)
	m.write = nil
}

func (m *journalModel) tryCommit(j *Journal) {
	var batch []int64
	for _, at := range m.open[:m.r.IntN(min(len(m.open), 20)+1)] {
		if m.tr.IsPending(at) {
			batch = append(batch, at)
		}
	}
	var leftOut []int64
	if m.r.IntN(3) == 0 { // A transaction's batch may grow or shrink while its offsets are written to the progress topic.
		if w := j.WriteBatch(slices.Clone(batch[:m.r.IntN(len(batch)+1)]), m.now); w != nil {
			m.write = w
			m.finishWrite(j)
			leftOut = batch[:min(m.r.IntN(2), len(batch))]
			batch = batch[len(leftOut):]
		}
	}
	if enc, ok := j.Encode(m.limit, batch, m.now); ok {
		j.Committing()
		for _, at := range batch {
			m.completed[at] = true
			m.complete(at)
		}
		m.commit, m.saved = enc, maps.Clone(m.completed)
		for _, at := range leftOut {
			require.False(m.t, restored(load(m.t, enc, &m.log)).Read(at, m.due[at], 7, false), "offset %d was not sent", at)
		}
	} else {
		m.makeSpace(j)
	}
}

// makeSpace commits what the progress topic has, or begins to write the completed offsets there.
func (m *journalModel) makeSpace(j *Journal) {
	if enc, ok := j.Checkpoint(m.limit-PeriodsLength, m.limit, m.now); ok {
		require.GreaterOrEqual(m.t, len(m.atCall), len(m.saved), "the checkpoint is older than the last commit")
		m.commit, m.saved = enc, m.atCall
	} else if w := j.WriteNow(m.limit, m.now); w != nil {
		m.write, m.atCall = w, maps.Clone(m.completed)
	}
}

// checkRollback checks that the commit's fallback alone loses no record, and repeats none without an operator's decision.
func (m *journalModel) checkRollback() {
	old := asFallback(m.t, m.commit)
	tr := New(Options{Start: old.Offset})
	tr.Restore(old)
	for _, at := range slices.Sorted(maps.Keys(m.due)) {
		sent, ended := m.saved[at]
		if old.Hold.Fate(at, m.due[at]) == Kept {
			continue
		}
		if done := tr.Read(at, m.due[at], 7, false); done && !ended || sent && !done {
			m.t.Fatalf("offset %d: done is %t in the fallback", at, done)
		}
	}
}

func (m *journalModel) restart() {
	m.checkRollback()
	m.tr = New(Options{Start: m.commit.Offset, Nonce: m.r.Uint64()})
	m.tr.Restore(load(m.t, m.commit, &m.log))
	m.write, m.indexed, m.open, m.completed = nil, nil, nil, maps.Clone(m.saved)
}

func TestJournalRestoresCompletedSetUnderRandomFaults(t *testing.T) {
	for seed := range testseed.Range(t, 12) {
		r := rand.New(rand.NewPCG(seed, 33))
		m := &journalModel{t: t, r: r, limit: MinProgressLimit << r.IntN(4), tr: New(Options{}), due: map[int64]int64{}, completed: map[int64]bool{}, saved: map[int64]bool{}}
		m.commit, m.expired = commitAlone(t, m.tr, m.limit), map[int64]bool{}
		for range 300 {
			m.read(r.IntN(200))
			m.work()
			j := m.tr.Journal()
			if j.Maintain(); m.write == nil {
				m.write = j.NextWrite(m.limit, m.now, 2*time.Second)
			} else if r.IntN(2) == 0 {
				m.finishWrite(j)
			}
			if r.IntN(2) == 0 {
				m.tryCommit(j)
			} else if r.IntN(3) == 0 { // As for a commit that is too large, although the next one may fit.
				m.makeSpace(j)
			}
			require.LessOrEqual(t, len(m.commit.Metadata), m.limit)
			if r.IntN(25) == 0 {
				m.restart()
			}
		}
		require.NotEmpty(t, m.log.values, "seed %d", seed)
	}
}

func TestProgressTopicUsesAboutOneBitPerOffset(t *testing.T) {
	const n = 1_000_000
	tr, log := partlyDone(n, 2), new(memoryLog)
	enc := commitExactly(t, tr, log, 4096)
	require.Greater(t, len(log.values), 1)
	require.Less(t, log.bytes, n/7, "about a bit for each offset")
	for _, value := range log.values {
		require.Less(t, len(value), 63<<10, "the lowest forward.max_request_size is 64 KiB")
	}
	s := load(t, enc, log)
	require.Equal(t, slices.Collect(tr.pending.gaps(0, n)), slices.Collect(s.exact.pending.gaps(0, n)))
	require.Equal(t, 1, Version(enc.Metadata))
	require.Nil(t, asFallback(t, enc).Hold)
}

func TestSmallCompletedSetNeedsNoProgressRecord(t *testing.T) {
	tr, log := partlyDone(1_000_000, 10_000), new(memoryLog)
	enc := commitExactly(t, tr, log, 4096)
	require.Empty(t, log.values)
	next := New(Options{Fingerprint: 5})
	next.Restore(load(t, enc, log))
	require.EqualValues(t, 1_000_000-tr.Pending(), next.Skippable())
}

func TestLoadRejectsMissingOrAlteredProgressRecords(t *testing.T) {
	for name, change := range map[string]func(*memoryLog){
		"truncated": func(m *memoryLog) { m.values = m.values[:len(m.values)-1] },
		"foreign":   func(m *memoryLog) { m.values[0] = []byte("hello") },
		"damaged":   func(m *memoryLog) { m.values[0][len(m.values[0])-1]++ },
		"forged":    func(m *memoryLog) { m.values[0] = (&record{to: 9, list: []byte{1, 4, 0, 8}}).value() },
	} {
		tr, log := partlyDone(300_000, 2), new(memoryLog)
		enc := commitExactly(t, tr, log, 4096)
		change(log)
		s, err := Decode(enc.Metadata, TopicID{}, enc.Offset)
		require.NoError(t, err)
		_, err = s.Load(t.Context(), log)
		require.ErrorIs(t, err, ErrProgressGone, name)
		require.Equal(t, Kept, s.WithoutProgress(5, 1500).Hold.Fate(10, 1000), "under other rules")

		j := tr.Journal()
		check := j.Check()
		require.ErrorIs(t, check.Run(t.Context(), log, "a-delay", 0), ErrProgressGone, name)
		require.True(t, j.Finish(check))
		require.Equal(t, tr.Pending(), load(t, commitExactly(t, tr, log, 4096), log).exact.pending.len())
	}
}

func TestExactProgressIsIgnoredIfEarlierReleaseRewroteCommit(t *testing.T) {
	tr := partlyDone(1000, 10)
	s := load(t, commitExactly(t, tr, new(memoryLog), 4096), nil)
	pointer := s.pointerSegment(false)
	s.Nonce++
	repeated, fits := s.encodeWith(pointer, 4096)
	require.True(t, fits)
	require.False(t, load(t, repeated, nil).IsExact())
}

func TestHeldRecordsStayHeldInCommitOfExactOffsets(t *testing.T) {
	for _, hold := range []*Hold{nil, {From: 2, Below: 2000, Due: 5}, {Below: 10, Due: 5, Decided: true, Since: 3}} {
		tr := partlyDone(1000, 10)
		tr.SetHold(hold)
		commitExactly(t, tr, new(memoryLog), 4096)
		tr.Postpone(true)
		enc := commitExactly(t, tr, new(memoryLog), 4096)
		require.Equal(t, hold, load(t, enc, nil).Hold)
		old := asFallback(t, enc).Hold
		require.Equal(t, Kept, old.Fate(999, 1000))
		require.Equal(t, hold != nil && hold.Below == 2000, old.Fate(1999, 5) == Kept)
	}
}

func TestLongestProgressTopicNameFitsInCommit(t *testing.T) {
	s := load(t, commitExactly(t, partlyDone(1000, 10), new(memoryLog), 4096), nil)
	s.exact.chain.records, s.exact.last = 3, link{Address{strings.Repeat("x", maxTopicName), 7, 1 << 40}, checksum{1}}
	enc, fits := s.encodeExact(4096, 0)
	require.True(t, fits)
	info, err := Inspect(enc.Metadata)
	require.NoError(t, err)
	require.Equal(t, 1, info.Version)
	require.Equal(t, &ProgressInfo{Position: 1000, Records: 3, Last: s.exact.last.Address, Horizon: &Key{Due: 1000, Offset: 999}}, info.Progress)
}

func TestOffsetSetAcceptsInsertsInAnyOrder(t *testing.T) {
	for seed := range testseed.Range(t, 20) {
		r := rand.New(rand.NewPCG(seed, 34))
		var s offsetSet
		want, width := map[int64]bool{}, int64(300)<<r.IntN(12)
		for i := range 3000 {
			switch at := r.Int64N(width); r.IntN(8) {
			case 0:
				to := at + r.Int64N(width/50)
				if r.IntN(20) == 0 { // Remove a prefix, as a rising watermark does.
					at = 0
					to /= 2
				}
				s.removeSpan(span{at, to})
				maps.DeleteFunc(want, func(o int64, _ bool) bool { return at <= o && o < to })
			default:
				s.insert(at)
				want[at] = true
			}
			if i%500 == 0 {
				s = s.clone()
			}
			if s.len() > 0 { // min advances page.first, which a later insert must lower again.
				require.Equal(t, s.nextFrom(0), s.min(), "seed %d", seed)
			}
		}
		var got []int64
		for at := s.nextFrom(0); at < width; at = s.nextFrom(at + 1) {
			got = append(got, at)
		}
		require.Equal(t, slices.Sorted(maps.Keys(want)), got, fmt.Sprint("seed ", seed))
		require.Len(t, got, s.len())
		require.Equal(t, got[0], s.min())
	}
}

func FuzzProgressRecord(f *testing.F) {
	log := new(memoryLog)
	commitExactly(f, partlyDone(3000, 2), log, MinProgressLimit)
	f.Add(log.values[0])
	f.Fuzz(func(t *testing.T, value []byte) {
		r, ok := parseRecord(value)
		if !ok {
			return
		}
		spans, valid := r.spans()
		if pending, ok := pendingOf([]record{r}, nil, 0, 1<<16); ok {
			require.True(t, valid)
			require.EqualValues(t, 1<<16-count(spans, 1<<16), pending.len())
		}
	})
}

func FuzzPointer(f *testing.F) {
	f.Add([]byte{0x1f, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9})
	f.Add(someSearch.append([]byte{0, 0, 0, 0, 0, 1, 2, 3, 4}))
	f.Add(append([]byte{0, 0, 0, 0, 0, 1, 2, 3, 4}, bytes.Repeat([]byte{0xff}, 28)...))
	f.Fuzz(func(t *testing.T, payload []byte) {
		seg := segment{to: 100, horizon: noKey, lanes: lanesOf(append([]byte{pointerVersion}, payload...), 0)}
		s := new(Set)
		if s.readPointer(&seg); s.IsExact() {
			require.NotPanics(t, func() { New(Options{}).Restore(s) })
			search := s.exact.search
			require.True(t, search == CancelSearch{} || search.Through > 0 && search.Through+search.Quiet >= search.Through)
			again := new(Set)
			seg = s.pointerSegment(false)
			if again.readPointer(&seg); again.IsExact() {
				require.Equal(t, search, again.exact.search)
			}
		}
	})
}

func TestRecordIsSentOnceIfLogTruncationRemovesItsCancel(t *testing.T) {
	log, tr := new(memoryLog), New(Options{})
	readBoth := func(tr *Tracker) []bool { return []bool{tr.Read(0, 900, 7, false), tr.Read(1, 800, 7, false)} }
	readBoth(tr)
	tr.Read(2, 999, 7, false)
	tr.Cancel(0)
	tr.Cancel(1)
	commitExactly(t, tr, log, 4096)
	reopened := New(Options{})
	reopened.Restore(tr.Snapshot().Reopened(500, true))
	commitExactly(t, reopened, log, 4096)
	require.Equal(t, []bool{false, false}, readBoth(reopened))
	reopened.Due(1, 800)
	reopened.Complete(1, 800)

	next := New(Options{})
	next.Restore(load(t, commitExactly(t, reopened, log, 4096), log))
	require.Equal(t, []bool{false, true}, readBoth(next), "after a restart in the middle")
}

// partlyDown is a progress topic whose older records are in a partition without a leader.
type partlyDown struct {
	*memoryLog

	below int64
}

func (p partlyDown) ReadProgress(ctx context.Context, at Address) ([]byte, error) {
	if at.Offset < p.below {
		return nil, errors.New("no leader")
	}
	return p.memoryLog.ReadProgress(ctx, at)
}

func TestUnreadableProgressRecordsAreRewritten(t *testing.T) {
	tr, log := partlyDone(300_000, 2), new(memoryLog)
	commitExactly(t, tr, log, 4096)
	down, j := partlyDown{log, int64(len(log.values))}, tr.Journal()
	for w, n := j.Check(), 0; w != nil; w, n = j.NextWrite(4096, 0, time.Hour), n+1 {
		require.Less(t, n, 20)
		_ = w.Run(t.Context(), down, "a-delay", 0)
		j.Finish(w)
	}
	enc, fits := j.Encode(4096, nil, 0)
	require.True(t, fits)
	s, err := Decode(enc.Metadata, TopicID{}, enc.Offset)
	require.NoError(t, err)
	_, err = s.Load(t.Context(), down)
	require.NoError(t, err)
}
