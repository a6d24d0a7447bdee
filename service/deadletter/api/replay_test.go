package api

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
)

// slow returns a fakeOperations whose replays send a record only when the test sends a value on the channel fakeOperations.turn.
func slow() *fakeOperations {
	s := stocked()
	s.turn = make(chan struct{})
	return s
}

func connect(t *testing.T, base string) deadletter.Operations {
	t.Helper()
	c, err := NewClient(base, ClientOptions{Token: token, Poll: time.Millisecond, Timeout: 5 * time.Second})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

func TestCancelledReplayCanBeResumed(t *testing.T) {
	s := slow()
	_, base := serve(t, s, Options{Admits: admits})
	c := connect(t, base)
	ctx, cancel := context.WithCancel(t.Context())
	begun := false
	r, err := c.Replay(ctx, deadletter.Request{Filter: timeout, By: "anna"}, func(r deadletter.Replay) {
		switch {
		case !begun:
			begun = true
			s.turn <- struct{}{}
		case r.Sent == 1:
			cancel()
		}
	})
	require.NoError(t, err, "a clean stop is no error")
	require.Equal(t, deadletter.ReplayStopped, r.State)
	require.Equal(t, []int64{1, 2}, []int64{r.Sent, r.Left})
	require.Equal(t, 1, s.stopped)

	close(s.turn)
	r, err = c.Resume(t.Context(), r.ID, false, nil)
	require.NoError(t, err)
	require.Equal(t, deadletter.ReplayDone, r.State)
	require.Equal(t, int64(3), r.Sent)
}

func TestStartingReplayWhileAnotherRunsGetsHTTP409(t *testing.T) {
	s := slow()
	_, base := serve(t, s, Options{Admits: admits})
	status, _, body := send(t, "POST", base+Base+"/replays", token, `{"filter": {"topics": ["*"]}, "by": "anna"}`)
	require.Equal(t, http.StatusOK, status, body)
	status, _, body = send(t, "POST", base+Base+"/replays", token, `{"filter": {"topics": ["*"]}, "by": "berta"}`)
	require.Equal(t, http.StatusConflict, status, body)
	require.Contains(t, body, "r1")

	status, _, body = send(t, "POST", base+Base+"/replays/r1", token, `{"action": "stop"}`)
	require.Equal(t, http.StatusOK, status, body)
	require.Contains(t, body, `"stopped"`)
	status, _, again := send(t, "POST", base+Base+"/replays/r1", token, `{"action": "stop"}`)
	require.Equal(t, http.StatusOK, status)
	require.JSONEq(t, body, again, "what has stopped stays as it is")
}

func TestReplayInAnotherProcessCannotBeStopped(t *testing.T) {
	s := stocked()
	s.replays = []deadletter.Replay{{ID: "r1", State: deadletter.ReplayRunning, Request: deadletter.Request{By: "anna"}}}
	_, base := serve(t, s, Options{Admits: admits})
	status, _, body := send(t, "POST", base+Base+"/replays/r1", token, `{"action": "stop"}`)
	require.Equal(t, http.StatusConflict, status)
	require.Contains(t, body, "another process")
}

func TestAPIRefusesToResumeReplayThatRunsShellCommand(t *testing.T) {
	s := stocked()
	s.replays = []deadletter.Replay{{ID: "r1", State: deadletter.ReplayStopped, Request: deadletter.Request{By: "anna", Precheck: "./check"}}}
	_, base := serve(t, s, Options{Admits: admits})
	status, _, body := send(t, "POST", base+Base+"/replays/r1", token, `{"action": "resume"}`)
	require.Equal(t, http.StatusBadRequest, status)
	require.Contains(t, body, "does not run commands")
}

// If the client never gets the replay's id, nobody could stop the replay later.
func TestReplayStopsIfClientLeavesBeforeGettingItsID(t *testing.T) {
	s := slow()
	s.shy = true
	address, _ := raw(t, s, Options{Admits: admits})
	ctx, cancel := context.WithCancel(t.Context())
	r, err := http.NewRequestWithContext(ctx, "POST", "http://"+address+Base+"/replays", strings.NewReader(`{"filter": {"topics": ["*"]}, "by": "anna"}`))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+token)
	hungUp := make(chan error)
	go func() {
		answer, err := http.DefaultClient.Do(r)
		if err == nil {
			_ = answer.Body.Close()
		}
		hungUp <- err
	}()
	require.Eventually(t, func() bool { all, _ := s.Replays(ctx, 1); return len(all) == 1 }, time.Minute, time.Millisecond)
	cancel()
	require.ErrorIs(t, <-hungUp, context.Canceled)
	require.Eventually(t, func() bool { r, _ := s.ReplayOf(t.Context(), "r1"); return r.State == deadletter.ReplayStopped }, time.Minute, time.Millisecond)
}

func TestServerCloseStopsRunningReplayAndRefusesNewOnes(t *testing.T) {
	s := slow()
	server := New(s, Options{Admits: admits}, zap.NewNop())
	begin := func() (dlqops.Status, error) {
		return server.ops.StartReplay(t.Context(), deadletter.Request{Filter: timeout, By: "anna"})
	}
	a, err := begin()
	require.NoError(t, err)
	require.Equal(t, deadletter.ReplayRunning, a.State)
	require.NoError(t, server.Close(t.Context()))
	r, err := s.ReplayOf(t.Context(), a.ID)
	require.NoError(t, err)
	require.Equal(t, deadletter.ReplayStopped, r.State)
	require.NoError(t, server.Close(t.Context()), "twice")
	_, err = begin()
	require.ErrorIs(t, err, deadletter.ErrUnavailable)
	require.Len(t, s.replays, 1)
}

// deafOperations is a fake whose replay ignores cancellation and runs until the release channel is closed.
type deafOperations struct {
	deadletter.Operations
	release chan struct{}
}

func (d deafOperations) Replay(_ context.Context, _ deadletter.Request, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	watch(deadletter.Replay{ID: "r1", State: deadletter.ReplayRunning})
	<-d.release
	return deadletter.Replay{}, nil
}

func TestServerCloseStopsWaitingForReplayWhenContextEnds(t *testing.T) {
	release := make(chan struct{})
	server := New(deafOperations{release: release}, Options{Admits: admits}, zap.NewNop())
	a, err := server.ops.StartReplay(t.Context(), deadletter.Request{By: "anna"})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	require.ErrorContains(t, server.Close(ctx), a.ID)
	close(release)
	require.NoError(t, server.Close(t.Context()))
}
