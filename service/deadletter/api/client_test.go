package api

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/service/deadletter"
)

// answering starts a server that gives these responses in order, and then repeats the last.
func answering(t *testing.T, answers ...http.HandlerFunc) string {
	t.Helper()
	var requests atomic.Int64 // Each connection has its own goroutine.
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n := int(requests.Add(1))
		answers[min(n, len(answers))-1](w, r)
	}))
	t.Cleanup(web.Close)
	return web.URL
}

func says(status int, text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = fmt.Fprint(w, text)
	}
}

func hangsUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func TestClientKeepsPollingReplayAfterServerErrors(t *testing.T) {
	base := answering(
		t, says(200, `{"id": "r1", "state": "running", "left": 1}`),
		says(503, `{"code": "unavailable", "message": "the disk is full"}`), says(502, "<html>"), hangsUp,
		says(200, `{"id": "r1", "state": "done", "sent": 1}`),
	)
	r, err := connect(t, base).Replay(t.Context(), deadletter.Request{By: "anna"}, nil)
	require.NoError(t, err)
	require.Equal(t, int64(1), r.Sent)
}

func TestClientReportsServerLossDuringReplay(t *testing.T) {
	base := answering(t, says(200, `{"id": "r1", "state": "running", "left": 1}`), hangsUp)
	c, err := NewClient(base, ClientOptions{Poll: time.Millisecond, Timeout: 50 * time.Millisecond})
	require.NoError(t, err)
	defer c.Close()
	r, err := c.Replay(t.Context(), deadletter.Request{By: "anna"}, nil)
	require.ErrorIs(t, err, deadletter.ErrUnavailable)
	require.ErrorContains(t, err, "r1, which may still be running")
	require.Equal(t, "r1", r.ID)
}

func TestClientErrorSuggestsCauseOfNonJSONResponse(t *testing.T) {
	for answer, want := range map[string]struct {
		status int
		says   string
		is     error
	}{
		"404 page not found": {404, "is that a scheduler with dead_letters.enabled?", nil},
		"the token is wrong": {401, "http.token_file", nil},
		"<html>":             {502, "502 Bad Gateway", deadletter.ErrUnavailable},
		"too long":           {431, "name fewer positions", deadletter.ErrRequest},
		"hello":              {200, "is it a scheduler?", nil},
	} {
		_, err := connect(t, answering(t, says(want.status, answer))).Count(t.Context(), deadletter.Filter{})
		require.ErrorContains(t, err, want.says)
		if want.is != nil {
			require.ErrorIs(t, err, want.is)
		}
	}
}

func TestTokenIsNotSentOnRedirect(t *testing.T) {
	asked := false
	elsewhere := answering(t, func(http.ResponseWriter, *http.Request) { asked = true })
	base := answering(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, elsewhere, http.StatusTemporaryRedirect)
	})
	_, err := connect(t, base).Count(t.Context(), deadletter.Filter{})
	require.ErrorContains(t, err, elsewhere)
	require.False(t, asked)
}

func TestServerAddressMustBeURL(t *testing.T) {
	for _, wrong := range []string{"", "scheduler:8080", "localhost", "ftp://scheduler", "http://", "http://%zz"} {
		_, err := NewClient(wrong, ClientOptions{})
		require.ErrorContains(t, err, "such as http://scheduler:8080", wrong)
	}
	for _, right := range []string{"", "/", Base, Base + "/"} {
		base := answering(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, Base+"/count") {
				says(200, `{"count": 3}`)(w, r)
			}
		})
		n, err := connect(t, base+right).Count(t.Context(), deadletter.Filter{})
		require.NoError(t, err, right)
		require.Equal(t, int64(3), n)
	}
}

// JSON would alter a key that is not UTF-8, and the server would replay another key's records.
func TestClientSendsBinaryAndEmptyKeyFiltersUnchanged(t *testing.T) {
	client := remote(t, stocked())
	for _, f := range []deadletter.Filter{{Key: new("\xff")}, {Key: new("hex:ff")}, {Key: new("")}, {Key: new(""), NullKey: true}} {
		r, err := client.Replay(t.Context(), deadletter.Request{Filter: f, By: "anna"}, nil)
		require.NoError(t, err)
		require.Equal(t, f, r.Request.Filter)
	}
}

func TestClientVerifiesCertificate(t *testing.T) {
	web := httptest.NewUnstartedServer(New(stocked(), Options{Admits: admits}, zap.NewNop()))
	web.Config.ErrorLog = log.New(io.Discard, "", 0)
	web.StartTLS()
	defer web.Close()
	_, err := connect(t, web.URL).Count(t.Context(), timeout)
	require.ErrorContains(t, err, "certificate")
	trust := x509.NewCertPool()
	trust.AddCert(web.Certificate())
	c, err := NewClient(web.URL, ClientOptions{Token: token, TLS: &tls.Config{RootCAs: trust}})
	require.NoError(t, err)
	defer c.Close()
	n, err := c.Count(t.Context(), timeout)
	require.NoError(t, err)
	require.Equal(t, int64(3), n)
}
