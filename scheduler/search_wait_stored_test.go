package scheduler

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testseed"
)

// search is a search that has found nothing, up to this moment.
func (w *harness) search() offset.CancelSearch {
	survey := w.survey()
	search := offset.CancelSearch{Through: survey.At, Whole: true}
	if survey.Ready {
		survey.Searched(search)
	}
	return search
}

// committedTracker returns what the next owner would restore.
func (w *harness) committedTracker() *offset.Tracker {
	at, metadata, _ := w.group.committed()
	set, err := offset.Decode(metadata, w.group.topicID, at)
	require.NoError(w.t, err)
	if set.NeedsLoad() {
		set, err = set.Load(w.t.Context(), w.progress)
		require.NoError(w.t, err)
	}
	tracker := offset.New(offset.Options{TopicID: set.TopicID, Start: at, Nonce: set.Nonce + 1, Fingerprint: w.source.Fingerprint})
	tracker.Restore(set)
	return tracker
}

// forgetSearch commits what an owner of release 1.1.0 would: the same progress, without the search.
func (w *harness) forgetSearch() {
	if at, _, _ := w.group.committed(); at < 0 {
		return
	}
	tracker := w.committedTracker()
	if tracker.CancelSearch().Through == 0 {
		return
	}
	tracker.SetCancelSearch(offset.CancelSearch{})
	enc, fits := tracker.Journal().Encode(4096, nil, time.Now().UnixMilli())
	require.True(w.t, fits)
	w.group.mu.Lock()
	defer w.group.mu.Unlock()
	w.group.offset, w.group.metadata = enc.Offset, enc.Metadata
}

func TestNewOwnerGetsTheCommittedSearchAndAsksForTheNext(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		requests := w.searching()
		w.start()
		w.topic.addNamed("n", "a", time.Hour)
		written := time.Now().UnixMilli()
		w.after(2 * time.Second)
		require.Equal(t, offset.CancelSearch{Through: written}, w.committedTracker().CancelSearch(), "no earlier cancel matters")
		search := w.search()
		w.after(repeatEvery)
		require.Zero(t, requests.Load())
		for owners := range int64(2) {
			w.restart(false)
			w.after(2 * time.Second)
			require.Equal(t, owners+1, requests.Load())
			survey := w.survey()
			require.True(t, survey.First)
			require.Equal(t, search, survey.Search)
			require.False(t, w.survey().First)
		}
	})
}

func TestFirstRecordOfACandidateTopicBeginsTheSearch(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.candidate = true
		w.start()
		w.after(time.Second)
		w.topic.addNamed("n", "a", time.Hour)
		written := time.Now().UnixMilli()
		w.after(2 * time.Second)
		require.Equal(t, written, w.committedTracker().CancelSearch().Through)
	})
}

func TestSearchCausesNoCommitAndUnnamedRecordsStoreNone(t *testing.T) {
	run := func(named, searching bool) (commits, size int, requested int64) {
		withHarness(t, func(t *testing.T, w *harness) {
			requests := w.searching()
			w.start()
			for _, d := range []time.Duration{20 * time.Second, time.Hour} {
				if named {
					w.topic.addNamed(d.String(), "a", d)
				} else {
					w.topic.add("a", d)
				}
			}
			for range 60 {
				w.after(5 * time.Second)
				if searching {
					w.search()
				}
			}
			w.restart(false)
			w.after(time.Second)
			var metadata string
			_, metadata, commits = w.group.committed()
			size, requested = len(metadata), requests.Load()
			require.Equal(t, named, w.committedTracker().CancelSearch().Through != 0)
		})
		return commits, size, requested
	}
	unnamed, size, _ := run(false, false)
	commits, searchedSize, requested := run(false, true)
	require.Equal(t, unnamed, commits)
	require.Equal(t, size, searchedSize)
	require.Zero(t, requested)
	commits, _, _ = run(true, true)
	require.Equal(t, unnamed, commits)
}

func TestOrdinaryRestartDelaysNoNamedRecord(t *testing.T) {
	for _, exactlyOnce := range []bool{false, true} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.exactlyOnce = exactlyOnce
			w.searching()
			w.start()
			for i := range 80 {
				w.topic.addNamed(strconv.Itoa(i), "a", time.Duration(i+1)*time.Second)
			}
			written := time.Now().UnixMilli()
			for range 12 { // The topic is idle, so the brokers' time stands still.
				w.after(5 * time.Second)
				survey := w.survey()
				survey.Searched(offset.CancelSearch{Through: written, Quiet: survey.At - written})
			}
			w.after(4 * time.Second)
			w.stopCleanly()
			w.after(4 * time.Second)
			w.start()
			w.after(200 * time.Millisecond)
			require.Len(t, w.offsets(), 68)
		})
	}
}

func TestRecordsWithoutBrokersTimestampsDoNotWaitForTheSearch(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		w.topic.addNamed("n", "a", time.Second)
		w.topic.change(func() { w.topic.records[0].AppendTime = false })
		w.after(time.Minute)
		w.start()
		w.after(100 * time.Millisecond)
		require.Len(t, w.offsets(), 1)
	})
}

func TestCommittedSearchDoesNotPassARecordThatIsReadLate(t *testing.T) {
	for _, duringSearch := range []bool{false, true} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.start()
			w.topic.addNamed("first", "a", time.Hour)
			w.after(time.Second)
			w.topic.change(func() { w.topic.openAt = w.topic.end })
			w.topic.addNamed("hidden", "a", time.Hour)
			written := time.Now().UnixMilli()
			w.after(time.Minute)
			w.search()
			survey := w.survey()
			w.topic.change(func() { w.topic.openAt = 0 })
			w.after(2 * time.Second)
			if duringSearch {
				survey.Searched(survey.Search)
				w.after(repeatEvery)
			}
			require.Equal(t, offset.CancelSearch{Through: written, Whole: true}, w.committedTracker().CancelSearch())
		})
	}
}

func TestTruncationLeavesTheSearchNotWhole(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.addNamed("other", "a", time.Hour)
		paid := w.topic.addNamed("paid", "a", time.Hour)
		w.after(2 * time.Second)
		require.NoError(t, w.repair("paid", paid))
		w.search()
		w.after(repeatEvery)
		require.True(t, w.committedTracker().CancelSearch().Whole)
		w.topic.truncate(paid + 1)
		w.after(5 * time.Second)
		require.False(t, w.committedTracker().CancelSearch().Whole)
		require.True(t, w.survey().First)
	})
}

// otherPartitions are the cancels in the rest of the topic, and a search of them that remembers nothing but what a survey says.
type otherPartitions struct {
	mu      sync.Mutex
	cancels []strayCancel
	openAt  int64 // the time of an open transaction's first record; 0: none
}

type strayCancel struct{ of, written int64 }

func (o *otherPartitions) do(change func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change()
}

// run searches every 5 s and on request, until a scheduler stops.
func (o *otherPartitions) run(w *harness, s *Scheduler, requests <-chan struct{}, takes time.Duration) {
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-requests:
		case <-time.After(5 * time.Second):
		}
		for survey := range s.SurveyNames {
			if survey.Ready {
				o.search(w, s, survey, takes)
			}
		}
	}
}

func (o *otherPartitions) search(w *harness, s *Scheduler, survey NameSurvey, takes time.Duration) {
	through := survey.At
	var cancels []strayCancel
	o.do(func() {
		cancels = slices.Clone(o.cancels)
		if o.openAt != 0 {
			through = o.openAt
		}
	})
	for _, c := range cancels {
		if c.written < survey.Search.Through || c.written >= through {
			continue
		}
		name := []KeyedName{{Key: w.topic.key(c.of), Name: []byte(strconv.FormatInt(c.of, 10))}}
		found := s.Holders(s.ctx, "a-delay", 0, name)
		if found == nil || found[0] >= 0 && s.CancelHolders(s.ctx, "a-delay", 0, map[int64]KeyedName{c.of: name[0]}, []byte("{}")) != nil {
			return
		}
	}
	if wait.Sleep(s.ctx, takes) {
		survey.Searched(offset.CancelSearch{Through: through})
	}
}

// A cancel in another partition stops its timer if both can be read 10 s before the due time, whoever owns the partition when.
func TestStoredSearchMissesNoCancelUnderRandomFaults(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, 40) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			withHarness(t, func(t *testing.T, w *harness) {
				w.drawThresholds(seed)
				w.exactlyOnce = r.IntN(2) == 0
				w.topic.keys = 50
				others := new(otherPartitions)
				start := func() {
					requests := make(chan struct{}, 1)
					w.searchSoon = func() { wait.Signal(requests) }
					w.start()
					go others.run(w, w.s, requests, time.Duration(r.IntN(900))*time.Millisecond)
				}
				due, readable := map[int64]int64{}, map[int64]int64{} // by offset; readable is when a timer's cancel became so
				var uncancelled, hidden []int64
				isOpen := false
				live := func(d time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); w.after(time.Duration(1+r.IntN(1500)) * time.Millisecond) {
						if n := len(uncancelled); n > 0 && r.IntN(2) == 0 {
							i := max(n-1-r.IntN(6), 0)
							others.do(func() { others.cancels = append(others.cancels, strayCancel{uncancelled[i], time.Now().UnixMilli()}) })
							hidden = append(hidden, uncancelled[i])
							uncancelled = slices.Delete(uncancelled, i, i+1)
						}
						if !isOpen {
							for _, at := range hidden {
								readable[at] = time.Now().UnixMilli()
							}
							hidden = nil
						}
						d := time.Duration(1+r.IntN(60)) * time.Second
						at := w.topic.addNamedByOffset(d)
						due[at] = time.Now().Add(d).UnixMilli()
						uncancelled = append(uncancelled, at)
					}
				}
				endTransactions := func() {
					isOpen = false
					others.do(func() { others.openAt = 0 })
					w.topic.change(func() { w.topic.openAt = 0 })
					w.after(time.Duration(r.IntN(1500)) * time.Millisecond)
				}
				start()
				for range 25 {
					live(time.Duration(r.IntN(12_000)) * time.Millisecond)
					outage := time.Duration(r.IntN(20_000)) * time.Millisecond
					switch fault := r.IntN(7); {
					case fault < 2 && isOpen:
						endTransactions()
					case fault == 0:
						isOpen = true
						others.do(func() { others.openAt = time.Now().UnixMilli() })
					case fault == 1:
						isOpen = true
						w.topic.change(func() { w.topic.openAt = w.topic.end })
					case fault == 2:
						w.lose()
						live(outage)
						w.regain()
					default:
						if isOpen && r.IntN(2) == 0 {
							endTransactions()
						}
						if fault == 3 {
							w.stopCleanly()
						} else {
							w.crash()
						}
						if fault == 4 {
							w.forgetSearch()
						}
						live(outage)
						start()
					}
				}
				endTransactions()
				w.after(2 * time.Minute)
				sent, stopped := w.offsets(), 0
				require.Subset(t, sent, uncancelled)
				for at, since := range readable {
					if since+staleSearch < due[at] {
						require.NotContains(t, sent, at, "its cancel could be read %d ms before its due time", due[at]-since)
						stopped++
					}
				}
				require.Positive(t, stopped)
				w.noneEarly()
				if w.exactlyOnce {
					w.once(len(sent))
				}
			})
		})
	}
}

// addNamedByOffset appends a timer whose name is its offset, also if a repair is appended at the same time.
func (f *fakeTopic) addNamedByOffset(wait time.Duration) int64 {
	return f.putEdited(time.Now().UnixMilli(), func(r *delay.Record) {
		r.Headers = []delay.Header{
			header("target-topic", "a"), header("delay-ms", strconv.FormatInt(wait.Milliseconds(), 10)), header("delay-name", strconv.FormatInt(r.Offset, 10)),
		}
	})
}
