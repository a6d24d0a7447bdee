package api

import (
	"context"
	"encoding/json"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
)

// stored returns real deadletter.Operations on an SQLite store, with fake brokers that accept every record.
func stored(t *testing.T) deadletter.Operations {
	t.Helper()
	now := func() time.Time { return noon }
	s, err := store.Open(t.Context(), store.Options{URL: filepath.Join(t.TempDir(), "dead-letters.db"), Now: now}, zap.NewNop())
	require.NoError(t, err)
	log := deadletter.Log{Cluster: "c", TopicID: offset.TopicID{7}, Topic: first.Topic}
	page := deadletter.Page{Log: log, From: -1, Next: 3}
	for n := range int64(3) {
		page.Incidents = append(page.Incidents, deadletter.NewIncident(log, letter(n)))
	}
	_, err = s.Add(t.Context(), []deadletter.Page{page})
	require.NoError(t, err)
	ops := deadletter.NewOperations(deadletter.Options{ReplayerOptions: deadletter.ReplayerOptions{Now: now, Edits: true}}, s, deadletter.Cluster{Records: calm{}, Topics: calm{}, Outlets: calm{}}, zap.NewNop())
	t.Cleanup(func() { require.NoError(t, ops.Close()) })
	return ops
}

// letter returns the dead letter at an offset of payments-dlq.
func letter(at int64) *delay.Record {
	header := func(name, value string) delay.Header { return delay.Header{Key: []byte(name), Value: []byte(value)} }
	return &delay.Record{
		Topic: first.Topic, Offset: at, Timestamp: noon.Add(time.Duration(at-10) * time.Minute).UnixMilli(),
		Key: []byte("order-" + strconv.FormatInt(at, 10)), Value: []byte(`{"amount": 1290}`),
		Headers: []delay.Header{
			header(delay.HeaderOriginalTopic, "payments"), header(delay.HeaderOriginalPartition, "3"), header(delay.HeaderOriginalOffset, strconv.FormatInt(1000+at, 10)),
			header("dlq-reason", string(delay.ReasonMaxRetryExceeded)), header("last-error-class", "com.example.GatewayTimeout"),
			header("last-error-msg", "no answer for order "+strconv.FormatInt(at, 10)), header("retry-count", "6"),
		},
	}
}

// calm is a fake Kafka cluster that never fails.
type calm struct{}

func (calm) Look(_ context.Context, names ...string) (map[string]deadletter.TopicFacts, error) {
	facts := map[string]deadletter.TopicFacts{}
	for _, name := range names {
		facts[name] = deadletter.TopicFacts{ID: offset.TopicID{7}}
	}
	return facts, nil
}

func (calm) Recall(_ string, _ int32, _ offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	out := make(batches, len(ranges))
	for _, r := range ranges {
		b := kafkaio.Batch{From: r.From, Next: r.Below}
		for at := r.From; at < r.Below; at++ {
			b.Records = append(b.Records, *letter(at))
		}
		out <- b
	}
	close(out)
	return out
}

type batches chan kafkaio.Batch

func (b batches) Batches() <-chan kafkaio.Batch { return b }
func (batches) Close()                          {}

func (calm) Open(string) (deadletter.Producer, error) { return calm{}, nil }

func (calm) KeptFor(context.Context) (time.Duration, error)                      { return 0, nil }
func (calm) Own(context.Context) ([]deadletter.Checkpoint, error)                { return nil, nil }
func (calm) Send(context.Context, []delay.Outgoing, deadletter.Checkpoint) error { return nil }
func (calm) Close(context.Context) error                                         { return nil }
func (calm) Fence(context.Context) error                                         { return nil }
func (calm) EndIntent(context.Context, deadletter.Checkpoint) error              { return nil }

func (calm) Find(context.Context, deadletter.Checkpoint) (map[int64]delay.Position, error) {
	return map[int64]delay.Position{}, nil
}

// random matches a replay's id, whose suffix is random.
var random = regexp.MustCompile(`20260308-1200-[a-z0-9]{5}`)

func TestHTTPClientGetsSameResultsAsLocalCallsOnDatabase(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	for name, ask := range behaviours {
		if name == "a record gone" {
			continue // no record is missing from this fixture's topic
		}
		t.Run(name, func(t *testing.T) {
			want, wantErr := ask(t.Context(), stored(t))
			got, gotErr := ask(t.Context(), remote(t, stored(t)))
			if wantErr != nil {
				alike(t, wantErr, gotErr)
				return
			}
			for _, v := range []*any{&want, &got} {
				*v = json.RawMessage(random.ReplaceAll(must(json.Marshal(*v)), []byte("ID")))
			}
			same(t, want, got, wantErr, gotErr)
		})
	}
}
