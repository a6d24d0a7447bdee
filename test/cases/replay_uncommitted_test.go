package cases

import (
	"crypto/rand"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// endOffsets returns the sum of a topic's end offsets, as far as its partitions have leaders.
func (w *testEnv) endOffsets(suffix string) func() int64 {
	admin := testkafka.Admin(w.t, w.broker)
	return func() (sum int64) {
		ends, _ := admin.ListEndOffsets(w.t.Context(), w.topic(suffix))
		for _, end := range ends[w.topic(suffix)] {
			sum += max(end.Offset, 0)
		}
		return sum
	}
}

// kafka-go hands a transaction's marker to the application as a record.
func TestReplayLeavesNoMarkerInItsTarget(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	d.writeDeadLetters("pay", 3)
	d.filled(3)

	require.Zero(t, d.ask(new(any), "replay", d.topic("pay-dlq"), "--yes"))

	require.Equal(t, 3, len(testkafka.ReadOn(t, d.broker, d.topic("pay"), 3, waitTimeout, time.Second, kgo.KeepControlRecords())))
}

func TestRecordThatItsTargetRefusesRepeatsNoOthers(t *testing.T) {
	t.Parallel()
	for name, configs := range map[string]map[string]string{
		"without a key":         {"cleanup.policy": "compact"},
		"larger than a segment": {"segment.bytes": "1048576", "max.message.bytes": "3000000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDLQCLI(t)
			d.createWith("pay", 3, configs)
			d.createWith("pay-dlq", 1, map[string]string{"max.message.bytes": "3000000"})
			d.writeDeadLetters("pay", 250)
			refused := &kgo.Record{Topic: d.topic("pay-dlq"), Value: []byte("refused"), Headers: []kgo.RecordHeader{text("original-topic", d.topic("pay"))}}
			if configs["segment.bytes"] != "" {
				refused.Value = make([]byte, 1_200_000)
				_, _ = rand.Read(refused.Value)
			}
			require.NoError(t, testkafka.Client(t, d.broker, kgo.ProducerBatchMaxBytes(2<<20)).ProduceSync(t.Context(), refused).FirstErr())
			d.filled(251)

			var done deadletter.Replay
			d.ask(&done, "replay", d.topic("pay-dlq"), "--yes")

			require.Equal(t, []int64{250, 1}, []int64{done.Sent, done.Skipped})
			d.requireOnce("pay", 250)
		})
	}
}

// A partition without a leader keeps the replay in the middle of its only batch.
func TestReplayWithoutALeaderSendsEachRecordOnce(t *testing.T) {
	const n = 2000
	c := testkafka.Start(t, testkafka.WithBrokers(3))
	for _, killed := range []bool{false, true} {
		t.Run("killed="+strconv.FormatBool(killed), func(t *testing.T) {
			d := newDLQCLIOf(t, newDLQEnvOn(t, c))
			c.CreateTopicOn(d.topic("pay"), [][]int32{{0}, {1}, {2}}, nil)
			c.CreateTopicOn(d.topic("pay-dlq"), [][]int32{{0}}, nil)
			d.writeDeadLetters("pay", n)
			d.filled(n)
			ends := d.endOffsets("pay")
			restore := c.Leaderless(d.topic("pay"), 2)

			p := d.launch(d.command("replay", d.topic("pay-dlq"), "--yes"))
			require.Eventually(t, func() bool { return ends() > 0 }, waitTimeout, 20*time.Millisecond)
			if killed {
				p.kill()
			}
			restore()
			<-p.Done() // It gives up if the broker takes a minute to start.
			d.expireReplays()
			if a := d.replays()[0]; a.State != deadletter.ReplayDone {
				require.Zero(t, d.ask(new(any), "replay", "--resume", a.ID, "--yes"))
			}

			require.EqualValues(t, n, d.replays()[0].Sent)
			d.requireOnce("pay", n)
		})
	}
}
