package cases

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// renamed is a business topic whose consumer group has changed its name.
type renamed struct {
	*testEnv

	oldGroup, newGroup string
	oldTopic, newTopic string
}

func newRenamed(t *testing.T) *renamed {
	w := &renamed{testEnv: newTestEnv(t, testkafka.Need(t))}
	w.oldGroup = w.topic("old")
	w.newGroup = w.topic("new")
	w.oldTopic = delay.RedeliveryTopic(w.name, w.oldGroup)
	w.newTopic = delay.RedeliveryTopic(w.name, w.newGroup)
	for _, topic := range []string{w.name, w.oldTopic, w.newTopic} {
		w.broker.CreateTopic(topic, 1, nil)
	}
	w.createWith("retry", 1, map[string]string{"message.timestamp.type": "LogAppendTime", "retention.ms": "-1"})
	w.create("dlq")
	return w
}

// fail writes failures of the old group from an hour ago, with the values from to below-1.
func (w *renamed) fail(topic string, from, below int) {
	for i := from; i < below; i++ {
		w.produce(&kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte(strconv.Itoa(i)), Timestamp: time.Now().Add(-time.Hour), Headers: []kgo.RecordHeader{
			text("original-topic", w.name), text("target-group", w.oldGroup), text("retry-count", "1"), text("trace", "t"),
		}})
	}
}

func (w *renamed) move(selection ...string) {
	w.t.Log(w.cli(append([]string{"dlq", "replay", "--scan", "--again", "--yes", "--to", w.newTopic}, selection...)...))
}

func (w *renamed) requireMoved(want ...string) {
	var values []string
	for _, r := range testkafka.ReadOn(w.t, w.broker, w.newTopic, len(want), waitTimeout, time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		require.Equal(w.t, "k", string(r.Key))
		require.Equal(w.t, "t", header(r, "trace"))
		require.Empty(w.t, header(r, "target-group"))
		values = append(values, string(r.Value))
	}
	require.ElementsMatch(w.t, want, values)
}

func TestF101RetriesOfDeletedGroupAreNamedAndCanBeMoved(t *testing.T) {
	t.Parallel()
	w := newRenamed(t)
	p := w.start()
	w.fail(w.topic("retry"), 0, 3)
	testkafka.ReadAll(t, w.broker, w.oldTopic, 3, waitTimeout)

	require.Equal(t, "warn", w.check()["redelivery_unread"])
	warning := regexp.MustCompile(`(?s)redelivery_unread.*` + w.oldTopic + `.*up to 3 retries`)
	require.Eventually(t, func() bool {
		out, code := w.exit("status", "-o", "json")
		return code == 1 && warning.MatchString(out)
	}, waitTimeout, 100*time.Millisecond)
	require.EqualValues(t, 3, p.metric(fmt.Sprintf("delay_scheduler_redelivery_unread_records{topic=%q}", w.oldTopic)))
	t.Log(w.exit("status"))

	w.join(w.newGroup, func(string, int) error { return nil })
	w.move(w.oldTopic)
	p.awaitDegraded("redelivery_unread", false)

	w.fail(w.topic("retry"), 3, 4) // A retry with a long backoff arrives after the move.
	p.awaitDegraded("redelivery_unread", true)
	w.move(w.oldTopic)
	p.awaitDegraded("redelivery_unread", false)
	w.requireMoved("0", "1", "2", "3")
}

func TestF101OnlyUnhandledRetriesOfStoppedGroupAreMoved(t *testing.T) {
	t.Parallel()
	w := newRenamed(t)
	w.fail(w.oldTopic, 0, 4)
	w.commitAs(w.oldGroup, w.oldTopic, 2)
	w.commitAs(w.newGroup, w.newTopic, 0)
	require.Equal(t, "warn", w.check()["redelivery_unread"])

	w.move(w.oldTopic+"/0/2", w.oldTopic+"/0/3", w.oldTopic+"/0/4") // The last offset has no record, like a transaction marker's.

	w.requireMoved("2", "3")
	require.Equal(t, "pass", w.check()["redelivery_unread"], "the new group is only being deployed")
}

func TestCheckNotesCompactedRedeliveryTopic(t *testing.T) {
	t.Parallel()
	w := newRenamed(t)
	before, codeBefore := w.exit("check")
	require.NotContains(t, before, "compaction")

	topic := delay.RedeliveryTopic(w.name, "billing")
	w.broker.CreateTopic(topic, 1, map[string]string{"cleanup.policy": "compact"})
	out, code := w.exit("check")
	require.Regexp(t, topic+`(?s).*compaction.*cleanup.policy=delete`, out)
	require.Equal(t, codeBefore, code)
}

func (w *renamed) commitAs(group, topic string, at int64) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: at, LeaderEpoch: -1})
	require.NoError(w.t, testkafka.Admin(w.t, w.broker).CommitAllOffsets(w.t.Context(), group, offsets))
}
