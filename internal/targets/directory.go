package targets

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cluster/setup"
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
)

// Directory lists the targets as a running member knows them. It opens no connection of its own and does not
// read the state topic, so a console page may poll it. It is safe for concurrent use.
type Directory struct {
	catalog
	member *Member

	mu     sync.Mutex      // guards what follows, and is held while the topics are listed
	exists map[string]bool // the cluster's topics; nil if the last attempt to list them failed
	listed time.Time
}

// NewDirectory returns a Directory that takes the paused targets from m.
func NewDirectory(m *Member, sources *setup.Sources) *Directory {
	return &Directory{catalog: catalog{m.config, sources}, member: m}
}

// List is like Service.List, but also includes the targets that the caller names. It fails until this process
// has read which targets are paused.
func (d *Directory) List(ctx context.Context, also []string) (List, error) {
	if ready, why := d.member.Ready(); !ready {
		return List{}, errors.New(why)
	}
	exists := d.topics(ctx, also)
	list := List{StateTopic: d.member.topic.Name, Targets: d.targets(exists, d.member.Pauses(), also)}
	if exists == nil {
		list.Warnings = append(list.Warnings, "the topics cannot be listed, so idle targets are missing")
		for i := range list.Targets {
			list.Targets[i].Exists = true // Without a list of topics, assume that the target exists.
		}
	}
	for _, t := range d.member.Troubles() {
		list.Warnings = append(list.Warnings, t.Detail)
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
		d.exists, _ = existingTopics(ctx, d.member.topic.Admin) // After an error exists is nil, and List adds a warning.
		d.listed = time.Now()
	}
	return d.exists
}

// Await waits until this member sees the target in the given state, paused or not, or until ctx ends.
func (d *Directory) Await(ctx context.Context, target string, paused bool) {
	for {
		if _, is := d.member.Pauses().Of(target); is == paused || !wait.Sleep(ctx, awaitPoll) {
			return
		}
	}
}
