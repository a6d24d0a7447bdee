package scheduler

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset/evidence"
)

var errLookup = errors.New("connection closed")

var lookupNames = []string{"checkpoints", "groups", "retention"}

// fakeSearch finds what the fake group would have put into the claim.
type fakeSearch struct {
	name    string
	commit  evidence.Commit
	began   time.Time
	truth   evidence.Facts
	attempt func(context.Context, *fakeSearch) error
}

func (s *fakeSearch) Continue(ctx context.Context) error { return s.attempt(ctx, s) }

func (s *fakeSearch) AddTo(f *evidence.Facts, _ evidence.Partition, incomplete error) {
	found := s.truth
	if incomplete != nil {
		found = evidence.Facts{Traces: evidence.Traces{ProgressErr: incomplete.Error(), OthersErr: incomplete.Error()}}
	}
	switch s.name {
	case "checkpoints":
		f.Checkpoint = found.Checkpoint
		f.CheckpointAge = found.CheckpointAge
		f.HasProgress = found.HasProgress
		f.ProgressErr = found.ProgressErr
	case "groups":
		f.Others = found.Others
		f.OthersErr = found.OthersErr
	case "retention":
		f.KeptFor = found.KeptFor
	}
}

// lookUpWith takes the traces out of the claims, and lets later schedulers look them up.
func (w *harness) lookUpWith(attempt func(context.Context, *fakeSearch) error) {
	w.group.bareClaims = true
	w.lookups = nil
	for _, name := range lookupNames {
		w.lookups = append(w.lookups, evidence.Lookup{
			Name:   name,
			Needed: func(p evidence.Partition) bool { return name == "groups" || p.Commit.NeedsCheckpoint() },
			Begin: func(all []evidence.Partition) evidence.Search {
				return &fakeSearch{name: name, commit: all[0].Commit, began: time.Now(), truth: claimFacts(w.group.tracedClaim(), false), attempt: attempt}
			},
		})
	}
}

// failLookup makes each search of one kind fail at first.
func (w *harness) failLookup(name string, outage time.Duration) {
	w.lookUpWith(func(_ context.Context, s *fakeSearch) error {
		if s.name == name && time.Since(s.began) < outage {
			return errLookup
		}
		return nil
	})
}

// injectLookupFaults delays and fails lookups at random. The model's rebalances, stops and crashes cancel them.
func (m *writeModel) injectLookupFaults(seed uint64) {
	var mu sync.Mutex
	generators := map[string]*rand.Rand{}
	for i, name := range lookupNames {
		generators[name] = rand.New(rand.NewPCG(seed, uint64(i)))
	}
	m.lookUpWith(func(ctx context.Context, s *fakeSearch) error {
		// An intact commit does not wait long for a group that is ahead, and retention would delete what is not carried meanwhile.
		mayBeBehind := s.commit == evidence.Own && len(s.truth.Others) > 0
		longest := 20 * time.Second
		if mayBeBehind || m.byAge {
			longest = time.Second
		}
		mu.Lock()
		r := generators[s.name]
		takes := time.Duration(r.Int64N(int64(longest/2))) >> (4 * r.IntN(4))
		fails := r.IntN(2) == 0 && time.Since(s.began) < longest
		mu.Unlock()
		if !wait.Sleep(ctx, time.Millisecond+takes.Truncate(time.Millisecond)) || fails {
			return errLookup
		}
		return nil
	})
}
