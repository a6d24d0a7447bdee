package pending

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/schedules/manage"
)

// scheduleTimeout limits a search of the schedule topics. An answer about records does not wait longer for it.
const scheduleTimeout = 5 * time.Second

var errSchedulesSlow = fmt.Errorf("the search took over %v: use scheduler schedules list", scheduleTimeout)

// Search is a search of the schedule topics that runs beside the work on records. A nil *Search has nothing to look for.
type Search[T any] struct {
	cancel context.CancelFunc
	done   chan struct{}
	result *T
}

// startSearch finds the schedules whose runs f would match, whatever their times, and passes them or the error to describe.
// The result is nil if no schedule topic exists. unlisted may be nil.
func startSearch[T any](ctx context.Context, c *config.Config, unlisted unlistedCheck, f Filter,
	describe func(context.Context, *manage.Found, error) *T,
) *Search[T] {
	matchesNoRun := f.Name != nil || f.ID != nil || f.NullKey
	if matchesNoRun {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, scheduleTimeout, errSchedulesSlow)
	s := &Search[T]{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		found, err := findSchedules(ctx, c, &f)
		if err == nil && unlisted != nil {
			err = noteUnlisted(found, unlisted(ctx))
		}
		if err != nil || found.HasTopics() {
			s.result = describe(ctx, found, err)
		}
	}()
	return s
}

// noteUnlisted adds the result of an unlistedCheck to what was found in other topics. If there are none, it returns that result.
func noteUnlisted(found *manage.Found, unlisted error) error {
	if unlisted == nil || !found.HasTopics() {
		return unlisted
	}
	found.Unreadable = join(". ", found.Unreadable, "Schedules were not checked: "+unlisted.Error())
	return nil
}

func findSchedules(ctx context.Context, c *config.Config, f *Filter) (*manage.Found, error) {
	if !c.UsesSchedules() {
		return &manage.Found{}, nil
	}
	if f.CutKey {
		return nil, fmt.Errorf("the key %w", notation.ErrCutKey)
	}
	service, err := manage.New(c, nil, zap.NewNop())
	if err != nil {
		return nil, err
	}
	defer service.Close()
	selection := manage.Selection{Targets: f.Targets, Sources: f.Sources, Content: f.Content, MaxFound: f.maxSchedules}
	if f.Key != nil {
		selection.Keys = [][]byte{f.Key}
	}
	return service.Find(ctx, selection)
}

// Wait returns the result, at most scheduleTimeout after the start. It is nil if there is no schedule topic.
func (s *Search[T]) Wait() *T {
	if s == nil {
		return nil
	}
	<-s.done
	return s.result
}

// Stop ends the search and waits for it.
func (s *Search[T]) Stop() {
	if s != nil {
		s.cancel()
		<-s.done
	}
}

// whyNotChecked returns the text of a search's error.
func whyNotChecked(err error) string {
	if errors.Is(err, errSchedulesSlow) {
		return errSchedulesSlow.Error()
	}
	return err.Error()
}
