package pendingapi

import (
	"context"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/http/httpapi/apitest"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
)

// endless is a fake service whose scans run until they are interrupted. Its changes cancel one of two records, and then block too.
type endless struct{ pendingservice.Pending }

func (endless) Close() {}

func (endless) List(ctx context.Context, _ pending.Query, _ pending.OnRead) (*pending.Listing, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (endless) Plan(context.Context, pending.Change, pending.OnRead) (*pending.Plan, error) {
	return &pending.Plan{Matched: 2, Sample: []pending.Record{}}, nil
}

func (endless) Apply(ctx context.Context, _ *pending.Plan, report func(pending.Result), _ pending.OnRead) (pending.Summary, error) {
	report(pending.Result{Position: delay.Position{Topic: "orders-delay"}, Outcome: pending.Cancelled})
	<-ctx.Done()
	return pending.Summary{Action: pending.Cancel, Matched: 2, Untouched: 1, Outcomes: map[pending.Outcome]int64{pending.Cancelled: 1}}, ctx.Err()
}

func serveEndless(t *testing.T) *fixture {
	core, logs := observer.New(zap.InfoLevel)
	service := pendingservice.New(config.Default(), zap.New(core))
	service.OpenPending = func(*zap.Logger) (pendingservice.Pending, error) { return endless{}, nil }
	s := New(service, Options{Admits: admits}, zap.New(core))
	return &fixture{Server: s, t: t, checked: apitest.Described(t, apitest.Load(t, api.OpenAPI(), base), s), logs: logs, token: token}
}

// begin starts a request in the background and returns once it is blocked.
func (f *fixture) begin(ctx context.Context, request string) <-chan *httptest.ResponseRecorder {
	answer := make(chan *httptest.ResponseRecorder, 1)
	go func() { answer <- f.send(ctx, request) }()
	synctest.Wait()
	return answer
}

const cancelAll = `POST /pending/cancel {"by": "anna", "all": true}`

func TestSecondConcurrentSearchOrChangeGetsHTTP429(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := serveEndless(t)
		for range 2 { // the second round shows that the first released its concurrency slots
			ctx, disconnect := context.WithCancel(t.Context())
			scan := f.begin(ctx, "GET /pending")
			for _, request := range reads[:3] {
				require.Equal(t, "5", f.refused(request, 429, "busy", "scans").Get("Retry-After"))
			}
			change := f.begin(ctx, cancelAll)
			require.Empty(t, scan)
			require.Empty(t, change, "a scan does not refuse a change")
			f.refused(cancelAll, 429, "busy", "changes")
			disconnect()
			<-scan
			<-change
			line := f.logged("change request stopped early")
			require.Subset(t, line, map[string]any{"remote": "192.0.2.7:4711", "untouched": int64(1), "complete": false})
			require.Contains(t, line["error"], "disconnected")
		}
	})
}

func TestTimedOutCancelReturnsPartialResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, began := serveEndless(t), time.Now()
		f.refused("GET /pending", 503, "slow", "narrow the filter")
		require.Equal(t, pendingservice.ReadTimeout, time.Since(began))
		report := ok[changeReport](f, cancelAll)
		require.Equal(t, "slow", report.Error.Code)
		require.Len(t, report.Results, 1)
	})
}

func TestCloseInterruptsAndLogsRunningCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := serveEndless(t)
		scan, change := f.begin(t.Context(), "GET /pending"), f.begin(t.Context(), cancelAll)
		require.NoError(t, f.service.Close(t.Context()))
		require.Contains(t, f.logged("change request stopped early")["error"], "stopping")
		require.Equal(t, "unavailable", decode[httpapi.Problem](t, <-scan, 503).Code)
		require.Equal(t, "unavailable", decode[changeReport](t, <-change, 200).Error.Code)
		f.refused(cancelAll, 503, "unavailable", "stopping")
		require.NoError(t, f.service.Close(t.Context()))
	})
}
