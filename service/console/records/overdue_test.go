package records

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/targets"
)

const (
	overduePage = "pending-record?at=orders-delay/0/0"
	notDuePage  = "pending-record?at=orders-delay/0/1"
)

// serveOverdue has an overdue record and one that is not due, both for the target orders.
func serveOverdue(t *testing.T, c *config.Config) *fixture {
	t.Helper()
	overdue := order("k", "")
	overdue.Timestamp = time.Now().Add(-2 * time.Hour)
	f := serveWith(t, c, overdue, order("k", ""))
	f.broker.CreateTopic("orders", 1, nil)
	return f
}

func TestOverdueRecordNamesPauseOfItsTarget(t *testing.T) {
	f := serveOverdue(t, config.Default())
	_, err := f.service.SetPaused(t.Context(), pendingservice.Caller{}, targets.Request{Target: "orders", By: "anna", Reason: "<b>migration"}, true)
	require.NoError(t, err)

	page := webtest.Viewer(t, f.routes).Partial(overduePage)
	require.Contains(t, page.Text(), "It waits for orders, which is paused, by anna, <b>migration")
	require.NotContains(t, page.HTML, "<b>migration")
	require.Equal(t, "targets?name=orders", href(t, page, "Show the target"))

	page = webtest.Stranger(t, f.routes).Partial(overduePage)
	require.Contains(t, page.Text(), "Its target is paused.")
	require.NotRegexp(t, "anna|migration", page.HTML)
	require.Equal(t, "targets?name=orders", href(t, page, "Show the target"))

	require.NotContains(t, f.Partial(notDuePage).Text(), "paused")
}

// withMember is a Service whose group has a member.
type withMember struct{ *pendingservice.Service }

func (s withMember) Show(ctx context.Context, c pendingservice.Caller, at delay.Position) (*pending.Detail, error) {
	d, err := s.Service.Show(ctx, c, at)
	if err == nil {
		d.Basis.Members = 1
	}
	return d, err
}

func TestOverdueRecordNamesRateLimitOfItsTarget(t *testing.T) {
	c := config.Default()
	c.Targets.Limits = []config.TargetLimit{{Topics: []string{"orders"}, Rate: 7}}
	routes := Routes(withMember{serveOverdue(t, c).service}, noMember)

	require.Contains(t, webtest.Viewer(t, routes).Partial(overduePage).Text(), "for the rate limit of orders, 7/s")
	text := webtest.Stranger(t, routes).Partial(overduePage).Text()
	require.Contains(t, text, "Its target is limited.")
	require.NotContains(t, text, "7/s")
}

// unreadableTargets is a Service that cannot read the pauses.
type unreadableTargets struct{ withMember }

func (unreadableTargets) TargetsWith(context.Context, pendingservice.Caller, *status.View) (targets.List, error) {
	return targets.List{}, errors.New("no leader")
}

func TestOverdueRecordIsShownIfTargetsCannotBeRead(t *testing.T) {
	routes := Routes(unreadableTargets{withMember{serveOverdue(t, config.Default()).service}}, noMember)

	require.Regexp(t, "The state of its target is not known: no leader.*Payload", webtest.Viewer(t, routes).Partial(overduePage).Text())
	require.NotRegexp(t, "no leader|Its target is", webtest.Stranger(t, routes).Partial(overduePage).Text())
}

func TestDueRecordWithoutKnownReasonIsNotCalledOverdue(t *testing.T) {
	routes := Routes(withMember{serveOverdue(t, config.Default()).service}, noMember)

	text := webtest.Viewer(t, routes).Partial(overduePage).Text()
	require.Contains(t, text, "sent since the last commit still looks pending")
	require.NotContains(t, text, "overdue")
}

// stalledTargets is a Service with an overdue record, whose state topic does not answer.
type stalledTargets struct{ Service }

func (stalledTargets) Show(_ context.Context, _ pendingservice.Caller, at delay.Position) (*pending.Detail, error) {
	record := pending.Record{Position: at, State: pending.StatePending, Target: "orders"}
	return &pending.Detail{Record: record, Basis: pending.Basis{At: noon, Members: 1}}, nil
}

func (stalledTargets) TargetsWith(ctx context.Context, _ pendingservice.Caller, _ *status.View) (targets.List, error) {
	wait.Sleep(ctx, time.Minute)
	return targets.List{}, context.Cause(ctx)
}

func TestOverdueRecordDoesNotWaitForStalledStateTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()

		text := webtest.Viewer(t, Routes(stalledTargets{}, noMember)).Partial(overduePage).Text()

		require.Less(t, time.Since(began), 5*time.Second)
		require.Contains(t, text, "The state of its target is not known: no answer from Kafka")
	})
}
