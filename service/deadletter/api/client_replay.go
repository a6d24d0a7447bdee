package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"delay-scheduler/service/deadletter"
)

// Plan implements deadletter.Operations.
func (c *client) Plan(ctx context.Context, r deadletter.Request) (deadletter.Plan, error) {
	if err := sendable(&r.Filter); err != nil {
		return deadletter.Plan{}, err
	}
	return post[deadletter.Plan](ctx, c, "/plan", r)
}

// Replays implements deadletter.Operations.
func (c *client) Replays(ctx context.Context, most int) ([]deadletter.Replay, error) {
	q := url.Values{}
	if most > 0 {
		q.Set("most", strconv.Itoa(min(most, MostListed)))
	}
	return get[[]deadletter.Replay](ctx, c, "/replays", q)
}

// ReplayOf implements deadletter.Operations.
func (c *client) ReplayOf(ctx context.Context, id string) (deadletter.Replay, error) {
	a, err := c.status(ctx, id)
	return a.Replay, err
}

// Retries implements deadletter.Operations.
func (c *client) Retries(ctx context.Context, r *deadletter.Replay) deadletter.Retries {
	a, err := get[ReplayStatus](ctx, c, "/replays/"+url.PathEscape(r.ID), url.Values{"retries": {"true"}})
	if err == nil && a.Retries == nil {
		err = fmt.Errorf("unexpected response from %s: it has no retries", c.base)
	}
	if err != nil {
		return deadletter.Retries{NotChecked: err.Error()}
	}
	return *a.Retries
}

// Replay implements deadletter.Operations. The replay continues on the server if this process dies. If ctx ends, the
// client asks the server to stop it.
func (c *client) Replay(ctx context.Context, r deadletter.Request, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	if err := sendable(&r.Filter); err != nil {
		return deadletter.Replay{}, err
	}
	return c.perform(ctx, "/replays", r, watch)
}

// Resume implements deadletter.Operations.
func (c *client) Resume(ctx context.Context, id string, again bool, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	return c.perform(ctx, "/replays/"+url.PathEscape(id), ReplayAction{Action: resume, Again: again}, watch)
}

func (c *client) status(ctx context.Context, id string) (ReplayStatus, error) {
	return get[ReplayStatus](ctx, c, "/replays/"+url.PathEscape(id), nil)
}

// perform starts or resumes a replay, and polls it until it ends.
func (c *client) perform(ctx context.Context, path string, body any, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	a, err := c.begin(ctx, path, body)
	if err != nil {
		return deadletter.Replay{}, err
	}
	ticker := time.NewTicker(c.options.Poll)
	defer ticker.Stop()
	for heard := time.Now(); ; {
		if watch != nil {
			watch(a.Replay)
		}
		if a.Error != nil {
			return a.Replay, a.Error
		}
		if a.State != deadletter.ReplayRunning {
			return a.Replay, nil
		}
		select {
		case <-ctx.Done():
			return c.halt(ctx, a.Replay)
		case <-ticker.C:
		}
		now, err := c.status(ctx, a.ID)
		switch {
		case err == nil:
			a = now
			heard = time.Now()
		case ctx.Err() != nil: // the next iteration stops the replay
		case !errors.Is(err, deadletter.ErrUnavailable) && !errors.Is(err, errSlow), time.Since(heard) > c.options.Timeout:
			return a.Replay, fmt.Errorf("lost contact with replay %s, which may still be running: %w", a.ID, err)
		}
	}
}

// grace is how long client.begin keeps waiting for a new replay's id after the caller's context has ended.
const grace = 5 * time.Second

// begin sends the request that starts or resumes a replay. If ctx ends, begin waits a few more seconds for the replay's
// id, which the caller needs to stop the replay. After that it disconnects, which makes the server stop the replay.
func (c *client) begin(ctx context.Context, path string, body any) (a ReplayStatus, err error) {
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })()
	err = c.ask(detached, http.MethodPost, path, body, &a)
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return a, err
}

// halt asks the server to stop a replay after the caller's context has ended.
func (c *client) halt(ctx context.Context, last deadletter.Replay) (deadletter.Replay, error) {
	a, err := post[ReplayStatus](context.WithoutCancel(ctx), c, "/replays/"+url.PathEscape(last.ID), ReplayAction{Action: stop})
	if err != nil {
		return last, fmt.Errorf("replay %s could not be stopped and may still be running: %w", last.ID, err)
	}
	if a.Error != nil {
		return a.Replay, a.Error
	}
	return a.Replay, nil
}
