package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func checkIngest(t *testing.T, base string) deadletter.IngestStatus {
	t.Helper()
	c, err := NewClient(base, ClientOptions{Token: token})
	require.NoError(t, err)
	defer c.Close()
	return c.CheckIngest(t.Context())
}

func TestResponsesHaveWarningHeaderWhileDLQIngestFails(t *testing.T) {
	status := deadletter.IngestStatus{State: deadletter.IngestFailing, Unread: 7, Detail: "no room\r\nin /données " + strings.Repeat("😀", 5000)}
	s, base := serve(t, stocked(), Options{Admits: admits, Ingest: func(context.Context) deadletter.IngestStatus { return status }})

	for _, route := range s.routes() {
		body := map[string]string{"POST": "{}"}[route.Method]
		path := strings.NewReplacer("{topic}", "payments-dlq", "{partition}", "0", "{offset}", "1", "{id}", "none").Replace(route.Path)
		_, header, _ := send(t, route.Method, base+Base+path, token, body)
		require.Contains(t, header.Get(WarningHeader), `ingest is failing: no room\r\nin /donn\u00e9es`, path)
		require.Less(t, len(header.Get(WarningHeader)), 3500)

		_, header, _ = send(t, route.Method, base+Base+path, "", body)
		require.Empty(t, header.Values(WarningHeader), "without the token")
	}
	require.Equal(t, status, checkIngest(t, base))
}

func TestIngestStatusIsUnknownIfServerDoesNotTellIt(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()

	require.Equal(t, deadletter.IngestUnknown, checkIngest(t, other.URL).State)
}
