package alert

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/service/deadletter"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	hookURL    = "https://chat.example/services/T0/very-secret"
	hookSecret = "geheim"
)

// post is one request that the fake webhook received.
type post struct {
	at      time.Time
	header  http.Header
	body    []byte
	message Message // set if the body is a Message
}

// receiver is a webhook in memory.
type receiver struct {
	// answer returns the response to the nth request, counted from 0; nil: always 200.
	answer func(n int, r *http.Request) (*http.Response, error)

	mu    sync.Mutex // guards posts
	posts []post
}

func (r *receiver) RoundTrip(req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, err
	}
	p := post{at: time.Now(), header: req.Header, body: body}
	_ = json.Unmarshal(body, &p.message) // A template's output need not be a Message.
	r.mu.Lock()
	n := len(r.posts)
	r.posts = append(r.posts, p)
	r.mu.Unlock()
	if r.answer == nil {
		return status(http.StatusOK), nil
	}
	return r.answer(n, req)
}

func (r *receiver) got() []post {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]post(nil), r.posts...)
}

func status(code int, headers ...string) *http.Response {
	h := http.Header{}
	for i := 0; i < len(headers); i += 2 {
		h.Set(headers[i], headers[i+1])
	}
	return &http.Response{StatusCode: code, Header: h, Body: io.NopCloser(strings.NewReader("no such place: " + hookURL))}
}

// hang is a webhook that blocks until the request is cancelled.
func hang(_ int, r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func pass(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // synctest's clock advances at once
}

// fixture is an Alerter with its fake webhook and its log.
type fixture struct {
	t *testing.T
	*Alerter
	*receiver
	logs *observer.ObservedLogs
	reg  *prometheus.Registry
}

func start(t *testing.T, r *receiver, change ...func(*Options)) *fixture {
	t.Helper()
	o := Options{
		Source: "billing", URL: func() string { return hookURL }, Secret: func() string { return hookSecret },
		Transport: r,
	}
	for _, c := range change {
		c(&o)
	}
	core, logs := observer.New(zapcore.InfoLevel)
	reg := prometheus.NewRegistry()
	a, err := New(o, zap.New(core), reg)
	require.NoError(t, err)
	t.Cleanup(func() { a.Close(context.Background()) })
	return &fixture{t: t, Alerter: a, receiver: r, logs: logs, reg: reg}
}

// count returns how many alerts the Prometheus counter has recorded for an outcome.
func (b *fixture) count(outcome string) float64 {
	families, err := b.reg.Gather()
	require.NoError(b.t, err)
	require.Len(b.t, families, 1)
	for _, m := range families[0].Metric {
		if m.Label[0].GetValue() == outcome {
			return m.Counter.GetValue()
		}
	}
	require.FailNow(b.t, "there is no outcome "+outcome)
	return 0
}

func group(id deadletter.GroupID) deadletter.Group {
	return deadletter.Group{ID: id, Topic: "orders-dlq", Reason: "NON_RETRYABLE", Class: "Timeout", Pattern: "no answer", Sample: "no answer to jane@example.org", State: deadletter.GroupOpen, Open: 1}
}

// ofOwnClass returns the nth of many new groups that each get their own alert.
func ofOwnClass(n int) deadletter.News {
	news := fresh(deadletter.GroupID(fmt.Sprintf("%016x", n)))
	news.Group.Class = fmt.Sprint("Class", n)
	return news
}

func fresh(id deadletter.GroupID) deadletter.News {
	return deadletter.News{Group: group(id), Added: 1, New: true}
}
