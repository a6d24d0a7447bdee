package missing

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
)

const (
	// answerKept is the time between two lookups of a topic. absenceKept applies if it does not exist, so that its note ends soon.
	answerKept  = time.Minute
	absenceKept = 10 * time.Second
	// The pause between two searches for near names doubles up to longestSearchPause, because a search lists all topics.
	longestSearchPause = time.Hour
	lookupTimeout      = 30 * time.Second
)

// Watcher remembers which topics are missing. It looks them up in the background, and only while Among is called for them.
type Watcher struct {
	config *config.Config
	asked  chan []string

	// Run's goroutine owns these.
	near     map[string]string // by missing source
	searchAt time.Time
	searches int

	mu      sync.Mutex // guards answers
	answers map[string]answer
}

type answer struct {
	missing *Topic // nil: it exists
	until   time.Time
}

// NewWatcher returns a Watcher that finds nothing until Run is called.
func NewWatcher(c *config.Config) *Watcher {
	return &Watcher{config: c, asked: make(chan []string), near: map[string]string{}, answers: map[string]answer{}}
}

// Among returns those of the topics that were missing at their last lookup. It does not wait.
func (w *Watcher) Among(names []string) (found []Topic) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	var outdated []string
	for _, name := range names {
		a := w.answers[name]
		if a.missing != nil {
			found = append(found, *a.missing)
		}
		if !now.Before(a.until) {
			outdated = append(outdated, name)
		}
	}
	if len(outdated) > 0 {
		select {
		case w.asked <- outdated:
		default: // A lookup is running, and the next call asks again.
		}
	}
	return found
}

// Run does the lookups until ctx ends. A failed one changes nothing: other components report an outage.
func (w *Watcher) Run(ctx context.Context, cluster Cluster) {
	for {
		select {
		case names := <-w.asked:
			if err := w.lookUp(ctx, cluster, names); err != nil {
				wait.Sleep(ctx, absenceKept)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (w *Watcher) lookUp(ctx context.Context, cluster Cluster, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := find(ctx, cluster, w.config, names)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(found, func(t Topic) bool { return t.Source }) {
		w.searchNearNames(ctx, cluster)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(w.answers, func(_ string, a answer) bool { return now.Sub(a.until) > answerKept })
	for _, name := range names {
		w.answers[name] = answer{until: now.Add(answerKept)}
	}
	for _, t := range found {
		t.Near = w.near[t.Name]
		kept := absenceKept
		if t.Denied { // The brokers log each denial.
			kept = answerKept
		}
		w.answers[t.Name] = answer{missing: &t, until: now.Add(kept)}
	}
	return nil
}

func (w *Watcher) searchNearNames(ctx context.Context, cluster Cluster) {
	if time.Now().Before(w.searchAt) {
		return
	}
	w.searchAt = time.Now().Add(wait.Backoff(absenceKept, longestSearchPause, w.searches))
	w.searches++
	sources, err := Sources(ctx, cluster, w.config)
	if err != nil {
		return // The topics are reported without near names.
	}
	for _, t := range sources {
		w.near[t.Name] = t.Near
	}
}
