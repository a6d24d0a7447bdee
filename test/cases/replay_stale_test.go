package cases

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// staleCounts has what a plan and a result count of stale dead letters.
type staleCounts struct{ Expired, Named int }

// committedValues returns what a read_committed consumer gets from a topic that has n records.
func (w *testEnv) committedValues(suffix string, n int) (values []string) {
	w.t.Helper()
	for _, r := range testkafka.ReadOn(w.t, w.broker, w.topic(suffix), n, waitTimeout, time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		values = append(values, string(r.Value))
	}
	return values
}

func TestPlainReplaySkipsStaleRecordsAndStaleSendsOnlyThose(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string][]string{"store": nil, "scan": {"--scan", "--again"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDLQCLI(t)
			d.create("pay", "pay-delay", "pay-dlq")
			timer := func(value, target string, headers ...kgo.RecordHeader) *kgo.Record {
				r := d.record("pay-delay", target, headers...)
				r.Key, r.Value = []byte(value), []byte(value)
				return r
			}
			p := d.start("")
			for n, r := range []*kgo.Record{
				timer("code", "pay", text("delay-ms", "0"), text("delay-expires-at", millis(time.Now().Add(-time.Minute)))),
				timer("unnamed", "pay", text("delay-ms", "soon")),
				timer("cancelled", "pay", text("delay-ms", "soon"), text("delay-name", "close")),
				timer("due", "not a topic", text("delay-ms", "0")),
			} {
				d.produce(r)
				d.arrived("pay-dlq", n+1, waitTimeout)
			}
			p.stop()
			d.filled(4)
			replay := func(into any, args ...string) int {
				return d.ask(into, slices.Concat([]string{"replay", "--to", d.topic("pay"), "--yes"}, mode, args)...)
			}
			letters := d.topic("pay-dlq")

			var planned, done staleCounts
			require.Zero(t, replay(&planned, letters, "--dry-run"))
			require.Zero(t, replay(&done, letters+"/0/0", letters+"/0/1"), "an expired record is no failure")
			require.Equal(t, []string{"unnamed"}, d.committedValues("pay", 1))
			require.Equal(t, staleCounts{Expired: 1, Named: 1}, planned)
			require.Equal(t, staleCounts{Expired: 1}, done)

			done = staleCounts{}
			require.Equal(t, 1, replay(&done, letters+"/0/2"), "a named record needs a decision")
			require.Equal(t, staleCounts{Named: 1}, done)

			var rest deadletter.Replay
			require.Zero(t, replay(&rest, letters, "--stale"))
			require.EqualValues(t, 2, rest.Selected)
			require.Equal(t, []string{"unnamed", "code", "cancelled"}, d.committedValues("pay", 3))
		})
	}
}

func TestSkippedRecordsNeitherFillTheLimitNorCountAsSent(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	letters := []*kgo.Record{{Topic: d.topic("pay-dlq"), Value: []byte("without a target"), Headers: []kgo.RecordHeader{
		text("original-topic", d.topic("orders")), text("original-partition", "0"), text("original-offset", "7"), text("kafka_dlt-original-topic", d.topic("pay")),
	}}}
	for n := range 7 {
		letter := d.paymentLetter(n, n)
		if n < 4 {
			letter.Headers = append(letter.Headers, text("dlq-expires-at", millis(time.Now().Add(-time.Minute))))
		}
		letters = append(letters, letter)
	}
	d.produce(letters...)
	d.filled(len(letters))

	for _, mode := range [][]string{{"--scan", "--again"}, nil} {
		flags := append(mode, "--limit", "2")
		plan, err := d.command(append([]string{"replay", d.topic("pay-dlq"), "--dry-run"}, flags...)...).Output()
		require.NoError(t, err)
		require.Regexp(t, `(?s)To replay: 2 of 8 dead letters.*TO +2 +25 % +`+d.topic("pay")+`\n.*To skip: 4 expired`, string(plan))
		done := d.replayPayments(flags...)
		require.Equal(t, []int64{2, 5, 4, 2}, []int64{done.Sent, done.Skipped, done.Expired, done.Request.Max})
	}
	require.Equal(t, []string{"4", "5", "4", "5"}, d.committedValues("pay", 4))
}
