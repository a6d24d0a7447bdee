package cases

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/store"
)

// dlqEnv is a test environment with the DLQ service and its store.
type dlqEnv struct {
	*testEnv
	config string
	file   string
	store  *store.Store
}

func newDLQEnv(t *testing.T, extra ...string) *dlqEnv {
	t.Helper()
	return newDLQEnvOn(t, testkafka.Need(t), extra...)
}

func newDLQEnvOn(t *testing.T, b *testkafka.Cluster, extra ...string) *dlqEnv {
	t.Helper()
	a := &dlqEnv{testEnv: newTestEnv(t, b)}
	dir := t.TempDir()
	a.file = filepath.Join(dir, "dead-letters.db")
	a.config = fmt.Sprintf("dead_letters:\n  topics: [\"%s-*dlq\"]\n  data_dir: %s\n", a.name, dir)
	for _, line := range extra {
		a.config += "  " + line + "\n"
	}
	return a
}

// read starts a process that runs only the DLQ service.
func (a *dlqEnv) read(flags ...string) *process {
	a.t.Helper()
	file, listen := filepath.Join(a.t.TempDir(), "scheduler.yaml"), freeAddress(a.t)
	require.NoError(a.t, os.WriteFile(file, []byte(a.testEnv.config(listen, []string{a.config})), 0o600))
	p := a.launch(exec.Command(binary(a.t), append([]string{"dlq", "run", "-c", file}, flags...)...))
	p.listen = listen
	p.ready()
	return p
}

// incidents counts the dead letters in the store.
func (a *dlqEnv) incidents() int {
	a.t.Helper()
	if a.store == nil {
		var err error
		a.store, err = store.Open(a.t.Context(), store.Options{URL: a.file}, zap.NewNop())
		require.NoError(a.t, err)
		a.t.Cleanup(func() { _ = a.store.Close() })
	}
	n, err := a.store.Count(a.t.Context(), deadletter.Filter{})
	require.NoError(a.t, err)
	return int(n)
}

func (a *dlqEnv) await(n int) {
	a.t.Helper()
	require.Eventually(a.t, func() bool { return a.incidents() >= n }, waitTimeout, 20*time.Millisecond, "%d incidents are not there but %v", n, lazy(func() any { return a.incidents() }))
}

// listed returns the positions of all stored dead letters. A duplicate fails the test.
func (a *dlqEnv) listed() map[delay.Position]bool {
	a.t.Helper()
	all := map[delay.Position]bool{}
	for after := ""; ; {
		page, err := a.store.List(a.t.Context(), deadletter.Filter{}, deadletter.Order{After: after, Most: 1000})
		require.NoError(a.t, err)
		for _, in := range page.Incidents {
			require.False(a.t, all[in.Position], "%s is there twice", in.Position)
			all[in.Position] = true
		}
		if after = page.Next; after == "" {
			return all
		}
	}
}

// has checks that the store has every dead letter of the topics once, in one error group.
func (a *dlqEnv) has(topics ...string) {
	a.t.Helper()
	got, want := a.listed(), map[delay.Position]bool{}
	for _, topic := range topics {
		for _, r := range a.all(topic) {
			want[delay.Position{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}] = true
		}
	}
	require.Len(a.t, got, len(want))
	for at := range want {
		require.True(a.t, got[at], "%s is not there", at)
	}
	groups, err := a.store.Groups(a.t.Context(), deadletter.Filter{}, nil)
	require.NoError(a.t, err)
	var counted, open int64
	for _, g := range groups {
		counted, open = counted+g.Count, open+g.Open
	}
	require.EqualValues(a.t, len(want), counted, "as the groups count them")
	require.EqualValues(a.t, len(want), open)
}

// sampleDeadLetters returns dead letters as several frameworks write them, and one of ours.
func (a *dlqEnv) sampleDeadLetters(topic string) []*kgo.Record {
	a.t.Helper()
	all := []*kgo.Record{a.record(topic, "", text("dlq-reason", "MAX_RETRY_EXCEEDED"), text("dlq-detail", "5 attempts"),
		text("original-topic", "orders"), text("original-partition", "0"), text("original-offset", "17"),
		text("last-error-class", "Timeout"), text("last-error-msg", "no answer from 10.0.0.7 within 3s"))}
	files, err := filepath.Glob("../../delay/testdata/*.json")
	require.NoError(a.t, err)
	require.NotEmpty(a.t, files)
	for _, name := range files {
		all = append(all, a.golden(topic, name)...)
	}
	return all
}

func (a *dlqEnv) golden(topic, name string) (all []*kgo.Record) {
	a.t.Helper()
	content, err := os.ReadFile(name)
	require.NoError(a.t, err)
	var file struct {
		Records []struct {
			Headers []struct{ Name, Text, Hex string }
		}
	}
	require.NoError(a.t, json.Unmarshal(content, &file))
	for _, made := range file.Records {
		r := a.record(topic, "")
		for _, h := range made.Headers {
			value, err := hex.DecodeString(h.Hex)
			require.NoError(a.t, err)
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Name, Value: append(value, h.Text...)})
		}
		all = append(all, r)
	}
	return all
}

// The process is killed after a number of stored dead letters, not after a time, so that each kill interrupts work
// however slow the machine is.
func TestChaosKilledDLQServiceLosesNoDeadLetter(t *testing.T) {
	t.Parallel()
	const each = 3000
	rnd := seeded(t)
	a := newDLQEnv(t)
	a.createWith("a-dlq", 3, testkafka.LogAppendTime())
	a.create("b-dlq")
	kinds := append(a.sampleDeadLetters("a-dlq"), a.sampleDeadLetters("b-dlq")...)
	client := testkafka.Client(t, a.broker, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	for round := range ingesterKills {
		p := a.read()
		records := make([]*kgo.Record, each)
		for i := range records {
			r := *kinds[rnd.IntN(len(kinds))]
			r.Key = fmt.Appendf(nil, "order-%d", round*each+i)
			records[i] = &r
		}
		written := make(chan error, 1)
		go func() { written <- client.ProduceSync(t.Context(), records...).FirstErr() }()
		a.await(round*each + 1)
		a.await(round*each + moments(rnd, 1, each)[0])
		p.kill()
		require.NoError(t, <-written)
	}
	p := a.read()
	a.await(ingesterKills * each)
	a.has("a-dlq", "b-dlq")
	p.stop()
	a.has("a-dlq", "b-dlq")
	t.Logf("%d dead letters of %d kinds, %d kills", ingesterKills*each, len(kinds), ingesterKills)
}

func TestRecreatedDLQTopicIsReadAgain(t *testing.T) {
	t.Parallel()
	a := newDLQEnv(t)
	a.create("dlq")
	p := a.read()
	write := func(n int) {
		records := make([]*kgo.Record, n)
		for i := range records {
			records[i] = a.record("dlq", "", text("dlq-reason", "NON_RETRYABLE"))
		}
		a.produce(records...)
	}
	write(500)
	a.await(500)
	a.broker.DeleteTopic(a.topic("dlq"))
	a.create("dlq")
	write(300)
	a.await(800)
	write(300)
	a.await(1100)
	p.stop()
	require.Equal(t, 1100, a.incidents())
}
