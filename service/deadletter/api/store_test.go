package api

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
)

func TestActionPreviewedOnAnotherIncidentDatabaseIsRefused(t *testing.T) {
	one, _ := serve(t, stocked(), Options{Admits: admits, StoreID: "one"})
	two, _ := serve(t, stocked(), Options{Admits: admits, StoreID: "two"})
	var current atomic.Pointer[Server]
	balancer := httptest.NewServer(described(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) })))
	defer balancer.Close()
	c, err := NewClient(balancer.URL, ClientOptions{Token: token})
	require.NoError(t, err)
	defer c.Close()
	ctx, request := t.Context(), deadletter.Request{Filter: allTopics, By: "ann"}
	change := deadletter.Change{Action: deadletter.Discard, Filter: allTopics, By: "ann"}

	current.Store(one)
	_, err = c.Plan(ctx, request)
	require.NoError(t, err)
	current.Store(two)
	_, err = c.Replay(ctx, request, nil)
	require.ErrorIs(t, err, dlqops.ErrOtherStore)
	require.ErrorContains(t, err, `"one", and this process has "two"`)
	_, err = c.Change(ctx, change)
	require.ErrorIs(t, err, dlqops.ErrOtherStore)
	_, err = c.Resume(ctx, "r", false, nil)
	require.ErrorIs(t, err, dlqops.ErrOtherStore)
	_, err = c.List(ctx, deadletter.Filter{}, deadletter.Order{After: "1"})
	require.ErrorIs(t, err, dlqops.ErrOtherStore)

	_, err = c.Count(ctx, change.Filter)
	require.NoError(t, err)
	_, err = c.Change(ctx, change)
	require.NoError(t, err, "after a new preview")
}
