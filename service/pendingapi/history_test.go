package pendingapi

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/history"
)

func TestHistoryIsServedOnlyToTrustedCallers(t *testing.T) {
	f := serve(t, nil)
	f.token = ""
	f.produce(order("order-42", "close"), order("order-42", "close"))

	h := ok[history.Timeline](f, "GET /history?name=close&since=1h")
	require.Equal(t, "order-42: replaced; 1 waiting", h.Key+": "+h.Summary)
	byID := "GET /history?delay_id=" + h.Events[0].DelayID
	require.Equal(t, h.Events, ok[history.Timeline](f, byID).Events)
	require.Empty(t, ok[history.Timeline](f, "GET /history?key=other").Events)
	f.refused("GET /history", http.StatusBadRequest, "request", "exactly one")
	f.refused("GET /history?key=k&targets=orders", http.StatusBadRequest, "request", "targets")
	f.refused("GET /history?key=k&since=then", http.StatusBadRequest, "request", "since")

	f.proxied = true
	f.refused(byID, http.StatusForbidden, "no_token", "a history needs a token")
}
