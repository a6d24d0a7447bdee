package targets

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

const (
	// topicsLife is how long a Directory reuses the list of topics.
	topicsLife = 15 * time.Second
	// missingLife is how long a Directory reuses a list of topics that lacks a requested target. It
	// is shorter than topicsLife, because that target may be a new topic.
	missingLife = 4 * time.Second
	// topicsTimeout is how long a caller waits for a fresh list of topics.
	topicsTimeout = 2 * time.Second
	awaitPoll     = 20 * time.Millisecond
	// pausesLife is how long a process without a scheduler reuses the pauses that it has read.
	pausesLife = 3 * time.Second
	// pausesTimeout is below the time that a browser waits for a page's refresh.
	pausesTimeout = 5 * time.Second
)

// Directory lists the targets cheaply enough for a console page to poll it. It is safe for concurrent use.
type Directory struct {
	catalog
	topic state.Topic
	// pauses returns the paused targets. It may return a cached result that is up to maxAge old.
	pauses func(ctx context.Context, maxAge time.Duration) (_ state.Pauses, warnings []string, _ error)

	mu     sync.Mutex      // guards what follows, and is held while the topics are listed
	exists map[string]bool // the cluster's topics; nil if the last attempt to list them failed
	listed time.Time
}

// NewDirectory returns a Directory that takes the paused targets from the running Member m. It opens no connection
// of its own.
func NewDirectory(m *Member, sources *setup.Sources) *Directory {
	pauses := func(context.Context, time.Duration) (_ state.Pauses, warnings []string, _ error) {
		if ready, why := m.Ready(); !ready {
			return nil, nil, errors.New(why)
		}
		for _, t := range m.stateTroubles() {
			warnings = append(warnings, t.Detail)
		}
		return m.Pauses(), warnings, nil
	}
	return &Directory{catalog: catalog{m.config, sources}, topic: m.topic, pauses: pauses}
}

// Directory returns a Directory for a process without a scheduler. It reads the state topic when asked.
func (s *Service) Directory() *Directory {
	var (
		mu       sync.Mutex // guards what follows, and is held during a read
		stored   state.Decisions
		warnings []string
		err      error
		readAt   time.Time
	)
	read := func(ctx context.Context, maxAge time.Duration) (state.Pauses, []string, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) > maxAge {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pausesTimeout) // Other callers share the result.
			defer cancel()
			stored, warnings, err = s.readPauses(ctx)
			readAt = time.Now()
		}
		return stored.Pauses, slices.Clone(warnings), err
	}
	return &Directory{catalog: s.catalog, topic: s.topic, pauses: read}
}

// List is like Service.List, but also includes the targets that the caller names. It fails until this process
// has read which targets are paused.
func (d *Directory) List(ctx context.Context, also []string) (List, error) {
	pauses, warnings, err := d.pauses(ctx, pausesLife)
	if err != nil {
		return List{}, err
	}
	exists := d.topics(ctx, also)
	list := List{StateTopic: d.topic.Name, Targets: d.targets(exists, pauses, also), Warnings: warnings}
	if exists == nil {
		list.Warnings = append(list.Warnings, "the topics cannot be listed, so idle targets are missing")
		for i := range list.Targets {
			list.Targets[i].Exists = true // Without a list of topics, assume that the target exists.
		}
	}
	return list, nil
}

func (d *Directory) topics(ctx context.Context, wanted []string) map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	missing := d.exists == nil || slices.ContainsFunc(wanted, func(name string) bool { return !d.exists[name] })
	if age := time.Since(d.listed); age > topicsLife || missing && age > missingLife {
		// Ignore the caller's cancellation, because other callers share the result.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), topicsTimeout)
		defer cancel()
		d.exists, _ = d.existingTopics(ctx, d.topic.Admin) // After an error exists is nil, and List adds a warning.
		d.listed = time.Now()
	}
	return d.exists
}

// Await waits until this process sees the target in the given state, paused or not, or until ctx ends.
func (d *Directory) Await(ctx context.Context, target string, paused bool) {
	for {
		pauses, _, err := d.pauses(ctx, awaitPoll)
		if _, is := pauses.Of(target); err == nil && is == paused || !wait.Sleep(ctx, awaitPoll) {
			return
		}
	}
}
