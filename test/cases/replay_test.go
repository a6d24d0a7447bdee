package cases

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// A replay is killed repeatedly at random points, and resumed or started anew. The target must get each record once,
// and the replays' stored counts must agree.
func TestChaosKilledReplaySendsEachRecordOnce(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.createWith("pay", 3, nil)
	d.createWith("pay-dlq", 3, nil)
	n, letters := 400*ingesterKills, d.topic("pay-dlq")
	d.writeDeadLetters("pay", n)
	d.filled(n)
	rnd := seeded(t)
	for kill := range ingesterKills {
		args := []string{"replay", letters, "--yes", "--rate", "1000"}
		if all := d.replays(); kill%2 == 1 && len(all) > 0 && all[0].State != deadletter.ReplayDone {
			args = []string{"replay", "--resume", all[0].ID, "--yes"}
		}
		p := d.launch(d.command(args...))
		// Wait a random time, so that the kill can hit any step.
		select {
		case <-time.After(time.Duration(rnd.IntN(1000)) * time.Millisecond):
			p.kill()
		case <-p.Done():
			require.NoError(t, p.Wait())
		}
		d.expireReplays()
	}
	out, err := d.command("replay", letters, "--yes").CombinedOutput()
	require.NoError(t, err, string(out))
	d.requireOnce("pay", n)
	var sent int64
	for _, r := range d.replays() {
		require.Contains(t, []deadletter.ReplayState{deadletter.ReplayDone, deadletter.ReplayStopped}, r.State, r.ID)
		sent += r.Sent
	}
	require.EqualValues(t, n, sent, "the accounts of %d replays", len(d.replays()))
	replayed, err := d.store.Count(t.Context(), deadletter.Filter{States: []deadletter.State{deadletter.Replayed}})
	require.NoError(t, err)
	require.EqualValues(t, n, replayed)
}

func TestSecondReplayIsRefusedWhileFirstIsRunning(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	d.writeDeadLetters("pay", 2000)
	d.filled(2000)
	first := d.launch(d.command("replay", d.topic("pay-dlq"), "--yes", "--rate", "100")) // for 20 seconds
	require.Eventually(t, func() bool { return len(d.replays()) > 0 }, waitTimeout, 20*time.Millisecond)
	out, err := d.command("replay", d.topic("pay-dlq"), "--yes", "--again").CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), deadletter.ErrRunning.Error())
	require.NoError(t, first.Wait())
	d.requireOnce("pay", 2000)
}

// An hour's outage has dead-lettered records with two error classes. Only those that the provider caused are replayed.
func TestReplaySelectsByErrorClassAndTime(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	now := time.Now()
	var letters []*kgo.Record
	for i := range 90 {
		class, failedAt := "com.acme.ProviderTimeoutException", now.Add(-time.Duration(i)*time.Minute)
		if i%3 == 0 {
			class = "java.lang.NullPointerException"
		}
		letters = append(letters, &kgo.Record{Topic: d.topic("pay-dlq"), Value: []byte(strconv.Itoa(i)), Headers: []kgo.RecordHeader{
			text("original-topic", d.topic("pay")), text("dlq-reason", "MAX_RETRY_EXCEEDED"),
			text("last-error-class", class), text("dlq-time", strconv.FormatInt(failedAt.UnixMilli(), 10)),
		}})
	}
	d.produce(letters...)
	d.filled(90)
	var done deadletter.Replay
	require.Zero(t, d.ask(&done, "replay", d.topic("pay-dlq"), "--class", "ProviderTimeoutException", "--since", "1h", "--yes", "--note", "the provider is back"))
	require.EqualValues(t, 40, done.Sent)
	for _, r := range d.exactly("pay", 40, waitTimeout, time.Second) {
		i := number(t, string(r.Value))
		require.Less(t, i, int64(60))
		require.NotZero(t, i%3)
	}
}

func TestReplayStripsErrorHeadersOfAllFrameworks(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("all", "all-dlq")
	letters := d.sampleDeadLetters("all-dlq")
	for i, r := range letters {
		r.Value = []byte(strconv.Itoa(i)) // The samples share an original position, so equal ones would be merged.
	}
	d.produce(letters...)
	d.filled(len(letters))
	var done deadletter.Replay
	d.ask(&done, "replay", d.topic("all-dlq"), "--to", d.topic("all"), "--yes")
	require.EqualValues(t, len(letters), done.Sent+done.Skipped)
	for _, r := range d.arrived("all", int(done.Sent), waitTimeout) {
		require.Equal(t, "1", header(r, "replay-count"))
		for _, h := range r.Headers {
			require.NotContains(t, h.Key, "exception")
			require.NotContains(t, h.Key, "__connect.errors")
		}
	}
}

// broken runs a consumer that fails on every record and writes it to the dead-letter topic.
func (w *testEnv) broken(topic string) {
	w.t.Helper()
	w.consume(func(r *kgo.Record) *kgo.Record {
		return failed(r, w.topic(topic+"-dlq"), "dlq-reason", "NON_RETRYABLE", "dlq-time", strconv.FormatInt(time.Now().UnixMilli(), 10))
	}, topic)
}

func TestF47ReplaySkipsRecordsReplayedTooManyTimes(t *testing.T) {
	t.Parallel()
	const n = 10_000
	d := newDLQCLI(t, "replay_limit: 2")
	d.create("a", "a-dlq")
	d.writeDeadLetters("a", n)
	d.read()
	d.await(n)
	letters := d.topic("a-dlq")

	var plan deadletter.Plan
	require.Zero(t, d.ask(&plan, "replay", letters, "--dry-run"))
	require.EqualValues(t, n, plan.Total)
	d.requireCount("a", 0)
	require.Empty(t, d.replays())

	d.broken("a")
	p := d.launch(d.command("replay", letters, "--yes", "--rate", "2000"))
	require.Eventually(t, func() bool { all := d.replays(); return len(all) == 1 && all[0].Sent > 0 }, waitTimeout, 20*time.Millisecond)
	p.kill()
	half := d.replays()[0]
	require.Less(t, half.Sent, int64(n))
	require.Equal(t, deadletter.ReplayRunning, half.State)
	d.expireReplays()
	shown, err := d.command("replays", "show", half.ID).Output()
	require.NoError(t, err)
	require.Regexp(t, `(?s)state +interrupted\n.*resume the replay .* --resume `+half.ID, string(shown))
	var whole deadletter.Replay
	require.Zero(t, d.ask(&whole, "replay", "--resume", half.ID, "--yes"))
	require.Equal(t, []int64{n, n, 0}, []int64{whole.Selected, whole.Sent, whole.Left})
	d.requireOnce("a", n)

	d.await(2 * n) // All are dead-lettered again.
	require.EqualValues(t, n, d.replays()[0].DiedAgain)
	var second deadletter.Replay
	require.Zero(t, d.ask(&second, "replay", letters, "--yes"))
	require.EqualValues(t, n, second.Sent)

	d.await(3 * n)
	require.Zero(t, d.ask(&plan, "replay", letters, "--dry-run"))
	require.Zero(t, plan.Total)
	require.EqualValues(t, n, plan.Limited)
	require.Len(t, d.replays(), 2)
	committed := kgo.FetchIsolationLevel(kgo.ReadCommitted())
	require.Len(t, testkafka.ReadOn(t, d.broker, d.topic("a"), 2*n, waitTimeout, 3*time.Second, committed), 2*n)
}
