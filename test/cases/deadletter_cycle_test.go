package cases

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
)

// dlq runs a scheduler dlq command and decodes its JSON output.
func (a *dlqEnv) dlq(into any, args ...string) {
	a.t.Helper()
	file := filepath.Join(a.t.TempDir(), "scheduler.yaml")
	require.NoError(a.t, os.WriteFile(file, []byte(a.testEnv.config("127.0.0.1:0", []string{a.config})), 0o600))
	cmd := exec.CommandContext(a.t.Context(), binary(a.t), append(append([]string{"dlq"}, args...), "-c", file, "-o", "json")...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	require.NoError(a.t, err, "%v: %s%s", args, out, said.String())
	require.NoError(a.t, json.Unmarshal(out, into), "%s", out)
}

// F-13: a null value is a tombstone. Replayed as an empty value, it would fail to delete its key from a compacted
// topic.
func TestF13_DLQReplayKeepsNullRecordValue(t *testing.T) {
	t.Parallel()
	a := newDLQEnv(t)
	a.create("dlq", "customers")
	origin := []kgo.RecordHeader{text("original-topic", a.topic("customers")), text("dlq-reason", "NON_RETRYABLE"), text("last-error-msg", "no customer 7")}
	null, empty := a.record("dlq", "", origin...), a.record("dlq", "", origin...)
	null.Key, empty.Key = []byte("customer-7"), []byte("customer-8")
	null.Headers = append(null.Headers, kgo.RecordHeader{Key: "mine"})
	empty.Value = []byte{}
	// A dead letter with ten thousand hostile headers must not hide the others.
	hostile := a.record("dlq", "", origin...)
	for i := range 10_000 {
		hostile.Headers = append(hostile.Headers, text([]string{"dlq-time", "original-offset", "\x1b[2J", "replay-count"}[i%4], "\x1b]0;owned\a"))
	}
	a.produce(null, empty, hostile)
	a.read()
	a.await(3)

	var list deadletter.Listing
	a.dlq(&list, "list", "--key", "customer-7")
	require.Len(t, list.Incidents, 1)
	require.Equal(t, a.topic("dlq")+"/0/0", list.Incidents[0].Position.String())
	for offset, form := range []recordview.Form{recordview.FormNull, recordview.FormText} {
		var shown deadletter.DetailView
		a.dlq(&shown, "show", fmt.Sprintf("%s/0/%d", a.topic("dlq"), offset))
		require.Equal(t, form, shown.Value.Form)
		require.Zero(t, shown.Value.Size)
	}
	var done deadletter.Replay
	a.dlq(&done, "replay", a.topic("dlq"), "--yes")
	require.EqualValues(t, 3, done.Sent)

	back := a.exactly("customers", 3, waitTimeout, time.Second)
	require.Nil(t, back[0].Value)
	require.NotNil(t, back[1].Value)
	require.Equal(t, null.Key, back[0].Key)
	require.Equal(t, []string{"original-topic", "mine", "replay-count", "replay-time", "replayed-from"}, headerNames(back[0]))
	require.Nil(t, back[0].Headers[1].Value)
	require.Len(t, back[2].Headers, 1+2500+2500+3, "where it was born, and what is the stranger's own")
}

func headerNames(r *kgo.Record) (names []string) {
	for _, h := range r.Headers {
		names = append(names, h.Key)
	}
	return names
}

// A full cycle through the consumer template, the scheduler, the DLQ service and a replay.
func TestReplayedRecordFailingAgainLinksToItsDeadLetter(t *testing.T) {
	t.Parallel()
	a := newDLQEnv(t)
	own := a.name[len(a.name)-8:]
	a.create("retry", "dlq", "billing-"+own+"-redelivery")
	a.broker.CreateTopic(a.name, 1, nil)
	a.start(fmt.Sprintf("sources:\n  - topics: [\"%s-retry\"]\n    retry: {steps: [100ms, 200ms], jitter: 0}\n", a.name))
	a.read()
	billing := a.join("billing-"+own, func(string, int) error { return errors.New("the provider is down") })
	testkafka.Produce(t, a.broker, &kgo.Record{Topic: a.name, Key: []byte("k"), Value: []byte("hopeless"), Headers: []kgo.RecordHeader{text("mine", "1")}})
	first := a.arrived("dlq", 1, waitTimeout)[0]
	require.Equal(t, 3, billing.called("hopeless"))
	a.await(1)

	var done deadletter.Replay
	a.dlq(&done, "replay", a.topic("dlq"), "--yes", "--note", "the provider is back")
	require.EqualValues(t, 1, done.Sent)

	second := a.arrived("dlq", 2, waitTimeout)[1]
	require.Equal(t, 6, billing.called("hopeless"), "three more")
	require.Equal(t, header(first, "retry-count"), header(second, "retry-count"))
	require.Equal(t, header(first, "original-offset"), header(second, "original-offset"))
	require.Equal(t, "1", header(second, "mine"))
	require.Equal(t, "1", header(second, "replay-count"))
	require.Equal(t, a.topic("dlq")+"/0/0", header(second, "replayed-from"))
	require.Less(t, header(first, "first-failure-time"), header(second, "first-failure-time"))
	a.await(2)
	a.dlq(&done, "replays", "show", done.ID)
	require.EqualValues(t, 1, done.DiedAgain)
	require.False(t, strings.Contains(string(done.State), "running"))
}
