package pendingapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
)

func TestCancelThroughAPIStoresWhoCancelledAndWhy(t *testing.T) {
	f := serve(t, admits)
	f.produce(order("a", "a"), order("b", "b"))
	tooLong := f.send(t.Context(), `POST /pending/cancel {"by": "bob", "all": true, "reason": "`+strings.Repeat("x", 501)+`"}`)
	require.Equal(t, http.StatusBadRequest, tooLong.Code)
	require.Contains(t, tooLong.Body.String(), "reason: has 501 bytes")
	require.Equal(t, 2, f.written())

	ok[changeReport](f, `POST /pending/cancel {"by": "bob (verified)", "reason": "paid", "positions": ["orders-delay/0/0"]}`)
	server := f.checked
	f.checked = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		server.ServeHTTP(w, httpapi.WithIdentity(r, httpapi.Identity{Role: httpapi.Operator, User: "ann"}))
	})
	ok[changeReport](f, `POST /pending/cancel {"by": "bob", "reason": "paid", "positions": ["orders-delay/0/1"]}`)
	for offset, by := range map[string]string{"0": "bob (claimed)", "1": "ann (verified)"} {
		changes := ok[pending.Detail](f, "GET /pending/orders-delay/0/"+offset).Changes
		require.Len(t, changes, 1)
		require.Equal(t, []string{by, "paid"}, []string{changes[0].By, changes[0].Reason})
	}
}
