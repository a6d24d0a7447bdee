package pending

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"delay-scheduler/internal/offset/evidence"
)

var errCommitted = errors.New("the group has committed meanwhile; try again")

// traces looks up the facts beside the commit that a scheduler would look up at its start. The partitions of one call share each
// search, and the first that needs it runs it.
type traces struct {
	loader     Loader
	partitions []evidence.Partition

	mu       sync.Mutex // guards the fields below
	running  *bool      // the group has members; nil: not asked yet
	searches map[string]*traceSearch
}

type traceSearch struct {
	evidence.Search

	err error
}

func (p *Partition) identity() evidence.Partition {
	return evidence.Partition{Topic: p.topic, ID: p.number, Commit: p.kind}
}

// addTo adds what is known of a partition. A search that failed adds nothing, because a scheduler would ask again. t may be nil.
func (t *traces) addTo(ctx context.Context, facts *evidence.Facts, p *Partition) (failure error) {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	facts.ExactlyOnce = t.loader.exactlyOnce
	if p.kind == evidence.Own && t.groupIsRunning(ctx) { // Its commit has the decision.
		return nil
	}
	for _, lookup := range t.loader.lookups() {
		if !lookup.Needed(p.identity()) {
			continue
		}
		search := t.search(ctx, lookup)
		if search.err == nil {
			search.AddTo(facts, p.identity(), nil)
		}
		failure = cmp.Or(failure, search.err)
	}
	if facts.Checkpoint == nil {
		return failure
	}
	// The checkpoint of a new commit would look like the trace of a lost one.
	if _, found := t.loader.newerCommit(ctx, p); found {
		facts.Traces = evidence.Traces{Others: facts.Others}
		return errCommitted
	}
	return failure
}

func (t *traces) groupIsRunning(ctx context.Context) bool {
	if t.running == nil {
		state, _ := t.loader.admin.DescribeGroup(ctx, t.loader.group) // After an error the searches run, and report theirs.
		t.running = new(len(state.Members) > 0)
	}
	return *t.running
}

func (t *traces) search(ctx context.Context, lookup evidence.Lookup) *traceSearch {
	if done := t.searches[lookup.Name]; done != nil {
		return done
	}
	ctx, cancel := context.WithTimeoutCause(ctx, progressTimeout, fmt.Errorf("no answer within %v", progressTimeout))
	defer cancel()
	wanted := slices.DeleteFunc(slices.Clone(t.partitions), func(p evidence.Partition) bool { return !lookup.Needed(p) })
	search := &traceSearch{Search: lookup.Begin(wanted)}
	if err := search.Continue(ctx); err != nil {
		search.err = fmt.Errorf("%s: %w", lookup.Name, err)
	}
	t.searches[lookup.Name] = search
	return search
}
