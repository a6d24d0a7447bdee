package store

import (
	"context"
	"errors"

	"delay-scheduler/service/deadletter"
)

// commitError wraps the error of a commit. The transaction may or may not have been applied.
type commitError struct{ error }

func (u commitError) Unwrap() error { return u.error }

// doubt remembers a call of Store.Add whose commit returned an error but may have succeeded. If it did, a retry finds nothing new.
// The retry must then return the first call's new and reopened error groups, or their alerts would be lost.
// The doubt is kept until a retry has found out whether that commit succeeded.
type doubt struct {
	pages []deadletter.Page // the pages passed to Store.Add, without their incidents
	news  []deadletter.News
}

func doubtOf(pages []deadletter.Page, news []deadletter.News) *doubt {
	d := &doubt{news: news}
	for _, p := range pages {
		p.Incidents = nil
		d.pages = append(d.pages, p)
	}
	return d
}

// settled reports whether the failed Store.Add call that d remembers did commit after all. It returns false if pages is not a
// retry of that call.
func (d *doubt) settled(ctx context.Context, s *Store, pages []deadletter.Page) (bool, error) {
	if d == nil || len(pages) != len(d.pages) {
		return false, nil
	}
	for i, p := range pages {
		if p.Log != d.pages[i].Log || p.From != d.pages[i].From || p.Next != d.pages[i].Next {
			return false, nil
		}
		if next, err := s.Next(ctx, p.Log); err != nil || next != p.Next {
			return false, err
		}
	}
	return true, nil
}

// Add implements deadletter.IngestStore.
func (s *Store) Add(ctx context.Context, pages []deadletter.Page) ([]deadletter.News, error) {
	news, err := s.add(ctx, pages)
	switch {
	case err == nil:
		s.doubt.Store(nil)
		return news, nil
	case errors.As(err, new(commitError)):
		s.doubt.Store(doubtOf(pages, news))
	case errors.Is(err, deadletter.ErrMoved):
		before := s.doubt.Load()
		stored, readErr := before.settled(ctx, s, pages)
		if readErr != nil {
			return nil, readErr
		}
		if s.doubt.CompareAndSwap(before, nil) && stored {
			return before.news, nil
		}
	}
	return nil, err
}
