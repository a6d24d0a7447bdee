package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"delay-scheduler/deadletter"
)

// Plan implements deadletter.Desk.
func (c *client) Plan(ctx context.Context, r deadletter.Request) (deadletter.Plan, error) {
	if err := sendable(&r.Filter); err != nil {
		return deadletter.Plan{}, err
	}
	return post[deadletter.Plan](ctx, c, "/plan", r)
}

// Replays implements deadletter.Desk.
func (c *client) Replays(ctx context.Context, most int) ([]deadletter.Replay, error) {
	q := url.Values{}
	if most > 0 {
		q.Set("most", strconv.Itoa(min(most, MostListed)))
	}
	return get[[]deadletter.Replay](ctx, c, "/replays", q)
}

// ReplayOf implements deadletter.Desk.
func (c *client) ReplayOf(ctx context.Context, id string) (deadletter.Replay, error) {
	a, err := c.account(ctx, id)
	return a.Replay, err
}

// Replay implements deadletter.Desk. The server goes on if this process dies; if ctx ends,
// it is told to stop.
func (c *client) Replay(ctx context.Context, r deadletter.Request, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	if err := sendable(&r.Filter); err != nil {
		return deadletter.Replay{}, err
	}
	return c.perform(ctx, "/replays", r, watch)
}

// Resume implements deadletter.Desk.
func (c *client) Resume(ctx context.Context, id string, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	return c.perform(ctx, "/replays/"+url.PathEscape(id), Steering{Action: resume}, watch)
}

func (c *client) account(ctx context.Context, id string) (Account, error) {
	return get[Account](ctx, c, "/replays/"+url.PathEscape(id), nil)
}

// perform begins a replay and follows it to its end.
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
		now, err := c.account(ctx, a.ID)
		switch {
		case err == nil:
			a, heard = now, time.Now()
		case ctx.Err() != nil: // it is stopped in the next turn
		case !errors.Is(err, deadletter.ErrUnavailable) && !errors.Is(err, errSlow), time.Since(heard) > c.options.Timeout:
			return a.Replay, fmt.Errorf("lost contact with replay %s, which may still be running: %w", a.ID, err)
		}
	}
}

// grace is how long the id of a replay is waited for when it is to be stopped already.
const grace = 5 * time.Second

// begin asks for a replay. If ctx ends while the answer is under way, the answer is still
// waited for, since only it says what to stop. After that the connection is closed, and the
// server stops what it could tell nobody about.
func (c *client) begin(ctx context.Context, path string, body any) (a Account, err error) {
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })()
	err = c.ask(detached, http.MethodPost, path, body, &a)
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return a, err
}

// halt stops a replay for somebody whose context has ended.
func (c *client) halt(ctx context.Context, last deadletter.Replay) (deadletter.Replay, error) {
	a, err := post[Account](context.WithoutCancel(ctx), c, "/replays/"+url.PathEscape(last.ID), Steering{Action: stop})
	if err != nil {
		return last, fmt.Errorf("replay %s could not be stopped and may still be running: %w", last.ID, err)
	}
	if a.Error != nil {
		return a.Replay, a.Error
	}
	return a.Replay, nil
}
