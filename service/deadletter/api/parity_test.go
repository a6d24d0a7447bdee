package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/deadletter"
)

func TestMain(m *testing.M) { testleak.Main(m) }

const token = "geheim"

func admits(r *http.Request) bool { return r.Header.Get("Authorization") == "Bearer "+token }

// serve starts an API server backed by ops, and checks every response against openapi.yaml.
func serve(t *testing.T, ops deadletter.Operations, o Options) (*Server, string) {
	t.Helper()
	o.Now = func() time.Time { return noon }
	s := New(ops, o, zap.NewNop())
	web := httptest.NewServer(described(t, s))
	t.Cleanup(func() {
		require.NoError(t, s.Close(context.WithoutCancel(t.Context())))
		web.Close()
	})
	return s, web.URL
}

// remote starts an API server backed by ops, and returns an HTTP client for it.
func remote(t *testing.T, ops deadletter.Operations) deadletter.Operations {
	t.Helper()
	_, base := serve(t, ops, Options{Admits: admits})
	c, err := NewClient(base, ClientOptions{Token: token, Poll: time.Millisecond})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

// sentinels are the errors that callers test with errors.Is.
var sentinels = []error{
	deadletter.ErrUnavailable, deadletter.ErrUnknown, deadletter.ErrAmbiguous, deadletter.ErrRunning,
	deadletter.ErrRequest, deadletter.ErrNoStore, deadletter.ErrBrokers, deadletter.ErrReplaced,
}

var (
	first   = delay.Position{Topic: "payments-dlq", Offset: 0}
	gone    = delay.Position{Topic: "orders-dlq", Partition: 1, Offset: 7}
	nowhere = delay.Position{Topic: "payments-dlq", Offset: 99}
	key     = "order-1"
	timeout = deadletter.Filter{Classes: []string{"GatewayTimeout"}}
	wrong   = deadletter.Filter{States: []deadletter.State{"dead"}, Groups: []deadletter.GroupID{"xyz"}}
)

func pair(a, b any, err error) (any, error) { return []any{a, b}, err }

// behaviours are the calls that must give the same result locally and over HTTP.
var behaviours = map[string]func(context.Context, deadletter.Operations) (any, error){
	"groups": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Groups(ctx, deadletter.Filter{}, nil)
	},
	"groups in a state, whatever the filter's": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Groups(ctx, deadletter.Filter{States: []deadletter.State{deadletter.Discarded}}, []deadletter.GroupState{deadletter.GroupOpen})
	},
	"pages": func(ctx context.Context, d deadletter.Operations) (any, error) {
		one, err := d.List(ctx, deadletter.Filter{}, deadletter.Order{Most: 3})
		if err != nil {
			return one, err
		}
		two, err := d.List(ctx, deadletter.Filter{}, deadletter.Order{Most: 3, After: one.Next})
		return pair(one, two, err)
	},
	"nothing": func(ctx context.Context, d deadletter.Operations) (any, error) {
		l, err := d.List(ctx, deadletter.Filter{Topics: []string{"none"}}, deadletter.Order{})
		return len(l.Incidents), err
	},
	"a filter with everything": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.List(ctx, deadletter.Filter{
			Topics: []string{"pay*", "orders-dlq"}, Since: noon.Add(-time.Hour), Until: noon, Reasons: []string{"MAX_RETRY_EXCEEDED"},
			Classes: timeout.Classes, Groups: []deadletter.GroupID{"5a1e0c"}, Key: &key, Text: "NO ANSWER",
			States: []deadletter.State{deadletter.Open}, Positions: []delay.Position{first, {Topic: "payments-dlq", Offset: 1}},
		}, deadletter.Order{})
	},
	"all that is wrong with a filter": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Count(ctx, wrong)
	},
	"a payload": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Count(ctx, deadletter.Filter{Payload: "x"})
	},
	"one":             func(ctx context.Context, d deadletter.Operations) (any, error) { return d.Get(ctx, first) },
	"one that is not": func(ctx context.Context, d deadletter.Operations) (any, error) { return d.Get(ctx, nowhere) },
	"a record":        func(ctx context.Context, d deadletter.Operations) (any, error) { return d.Show(ctx, first) },
	"a record gone": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return must(d.Show(ctx, gone)).Gone, nil
	},
	"a count": func(ctx context.Context, d deadletter.Operations) (any, error) { return d.Count(ctx, timeout) },
	"an ambiguous one": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Count(ctx, deadletter.Filter{Groups: []deadletter.GroupID{"5a1e"}})
	},
	"counts": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return must(d.Stats(ctx, timeout)).Topics, nil
	},
	"resolved, and open again": func(ctx context.Context, d deadletter.Operations) (any, error) {
		one, err := d.Change(ctx, deadletter.Change{Action: deadletter.Resolve, Filter: timeout, By: "anna", Note: "the gateway is back"})
		if err != nil {
			return one, err
		}
		i, err := d.Get(ctx, first)
		if err != nil {
			return i, err
		}
		two, err := d.Change(ctx, deadletter.Change{Action: deadletter.Reopen, Filter: timeout, By: "anna"})
		return []any{one, i, two}, err
	},
	"a change with a wrong filter": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Change(ctx, deadletter.Change{Action: deadletter.Discard, Filter: wrong, By: "anna"})
	},
	"silence": func(ctx context.Context, d deadletter.Operations) (any, error) {
		if err := d.Silence(ctx, []deadletter.GroupID{"5a1e0c77b2d94f10"}, noon.Add(time.Hour), "anna", ""); err != nil {
			return nil, err
		}
		return d.Groups(ctx, timeout, nil)
	},
	"a plan": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Plan(ctx, deadletter.Request{Filter: timeout, To: deadletter.Target{Topic: "payments-test"}})
	},
	"a replay": func(ctx context.Context, d deadletter.Operations) (any, error) {
		var last deadletter.Replay
		r, err := d.Replay(ctx, deadletter.Request{
			Filter: timeout, To: deadletter.Target{Retry: true, Delay: deadletter.Span(time.Minute)}, By: "anna", Max: 10, Rate: 1.5,
		}, func(r deadletter.Replay) { last = r })
		return []any{r, last.ID, last.Sent, must(d.Replays(ctx, 10)), must(d.ReplayOf(ctx, r.ID))}, err
	},
	"a replay that is unknown": func(ctx context.Context, d deadletter.Operations) (any, error) { return d.ReplayOf(ctx, "r9") },
	"resuming an unknown one": func(ctx context.Context, d deadletter.Operations) (any, error) {
		return d.Resume(ctx, "r9", false, func(deadletter.Replay) {})
	},
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// same requires two results, or their errors, to be equal.
func same(t *testing.T, want, got any, wantErr, gotErr error) {
	t.Helper()
	if wantErr != nil {
		require.EqualError(t, gotErr, wantErr.Error())
		alike(t, wantErr, gotErr)
		return
	}
	require.NoError(t, gotErr)
	require.JSONEq(t, string(must(json.Marshal(want))), string(must(json.Marshal(got))))
}

// alike requires errors.Is to give the same result for both errors, for every sentinel error.
func alike(t *testing.T, want, got error) {
	t.Helper()
	require.Error(t, got)
	for _, s := range sentinels {
		require.Equal(t, errors.Is(want, s), errors.Is(got, s), "%v is %v", got, s)
	}
}

func TestHTTPClientReturnsSameResultsAsInProcessCalls(t *testing.T) {
	for name, ask := range behaviours {
		t.Run(name, func(t *testing.T) {
			want, wantErr := ask(t.Context(), stocked())
			got, gotErr := ask(t.Context(), remote(t, stocked()))
			same(t, want, got, wantErr, gotErr)
		})
	}
}

func TestSentinelErrorsSurviveHTTP(t *testing.T) {
	for _, sentinel := range append(sentinels, errors.New("the disk has a hole")) {
		trouble := fmt.Errorf("ask the store: %w", sentinel)
		for name, ask := range map[string]func(deadletter.Operations) error{
			"count": func(d deadletter.Operations) error { _, err := d.Count(t.Context(), timeout); return err },
			"change": func(d deadletter.Operations) error {
				_, err := d.Change(t.Context(), deadletter.Change{Action: deadletter.Ack, Filter: allTopics, By: "anna"})
				return err
			},
			"replay": func(d deadletter.Operations) error {
				_, err := d.Replay(t.Context(), deadletter.Request{Filter: allTopics, By: "anna"}, func(deadletter.Replay) {})
				return err
			},
		} {
			t.Run(name+" "+sentinel.Error(), func(t *testing.T) {
				direct, there := stocked(), stocked()
				direct.trouble, there.trouble = trouble, trouble
				same(t, nil, nil, ask(direct), ask(remote(t, there)))
			})
		}
	}
}

func TestFailedReplayReturnsItsErrorToClient(t *testing.T) {
	ask := func(s *fakeOperations, d deadletter.Operations) (deadletter.Replay, error) {
		s.worn = fmt.Errorf("record replay progress: %w", deadletter.ErrUnavailable)
		return d.Replay(t.Context(), deadletter.Request{Filter: timeout, By: "anna"}, func(deadletter.Replay) {})
	}
	direct, there := stocked(), stocked()
	want, wantErr := ask(direct, direct)
	got, gotErr := ask(there, remote(t, there))
	same(t, nil, nil, wantErr, gotErr)
	same(t, want, got, nil, nil)
	require.Equal(t, int64(1), got.Sent)
}
