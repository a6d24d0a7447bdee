package cases

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// installation is a team's file, as "config init" prints it.
type installation struct {
	*testEnv

	file, group string
	topics      []string // the flags that name its business topics
}

// initialize writes a file for the business topics, whose group is named after team.
func (w *testEnv) initialize(team string, topics []string, flags ...string) *installation {
	w.t.Helper()
	in := &installation{testEnv: w, file: filepath.Join(w.t.TempDir(), "scheduler.yaml"), group: w.topic(team)}
	for _, topic := range topics {
		in.topics = append(in.topics, "--topic", w.topic(topic))
	}
	args := slices.Concat([]string{"config", "init", "--brokers", w.addrs, "--group-id", in.group}, in.topics, flags)
	out, err := exec.CommandContext(w.t.Context(), binary(w.t), args...).Output()
	require.NoError(w.t, err)
	require.NoError(w.t, os.WriteFile(in.file, out, 0o600))
	return in
}

// install is initialize and "topics create".
func (w *testEnv) install(team string, topics []string, flags ...string) *installation {
	w.t.Helper()
	in := w.initialize(team, topics, flags...)
	out, err := in.createTopics()
	require.NoError(w.t, err, out)
	return in
}

func (in *installation) createTopics(flags ...string) (string, error) {
	return in.do(slices.Concat([]string{"topics", "create", "--partitions", strconv.Itoa(teamPartitions), "--replication", "1", "--yes"}, in.topics, flags)...)
}

// do runs a command with the file, and returns its output on one line.
func (in *installation) do(args ...string) (string, error) {
	out, err := exec.CommandContext(in.t.Context(), binary(in.t), append(args, "-c", in.file)...).CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " "), err
}

func (in *installation) says(args ...string) string {
	out, _ := in.do(append(args, "-o", "json")...)
	return out
}

func (in *installation) edit(old, replacement string) {
	in.t.Helper()
	file, err := os.ReadFile(in.file)
	require.NoError(in.t, err)
	require.Contains(in.t, string(file), old)
	require.NoError(in.t, os.WriteFile(in.file, []byte(strings.Replace(string(file), old, replacement, 1)), 0o600))
}

func (in *installation) launchMember() *process {
	listen := freeAddress(in.t)
	p := in.launch(exec.Command(binary(in.t), "run", "-c", in.file, "--http-listen", listen))
	p.listen = listen
	return p
}

// member starts a scheduler, and waits until it is ready and has started its partitions or left them alone.
func (in *installation) member() *process {
	in.t.Helper()
	p := in.launchMember()
	p.awaitSettled()
	return p
}

func (p *process) awaitSettled() {
	p.w.t.Helper()
	p.ready()
	require.Eventually(p.w.t, func() bool {
		parts := p.status().Partitions
		return len(parts) > 0 && !slices.ContainsFunc(parts, func(part partitionStatus) bool { return part.Rebuilding })
	}, waitTimeout, 20*time.Millisecond)
}

// toAllPartitions writes n records to all partitions of a source.
func (w *testEnv) toAllPartitions(source string, n int, headers func(i int) []kgo.RecordHeader) {
	w.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = w.record(source, "", headers(i)...)
		records[i].Partition = int32(i % teamPartitions)
	}
	testkafka.ProduceTo(w.t, w.broker, records...)
}

func (w *testEnv) timers(n int, delay func(i int) time.Duration) {
	w.t.Helper()
	w.toAllPartitions("orders-delay", n, func(i int) []kgo.RecordHeader {
		return []kgo.RecordHeader{text("target-topic", w.topic("orders")), text("delay-ms", strconv.FormatInt(delay(i).Milliseconds(), 10))}
	})
}

func soon(int) time.Duration { return 200 * time.Millisecond }

// requireTimersOnce writes 20 timers, and requires that orders then has total records.
func (w *testEnv) requireTimersOnce(total int) {
	w.t.Helper()
	w.timers(20, soon)
	w.exactly("orders", total, waitTimeout, 2*time.Second)
}

var justOrders = []string{"orders"}

func TestSecondTeamLeavesNamedTopicsToTheFirst(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	billing, shipping := w.install("billing", justOrders, "--schedules"), w.install("shipping", []string{"parcels", "orders"}, "--schedules")
	first := billing.member()
	second := shipping.member()
	w.requireTimersOnce(20)
	w.produce(w.record("parcels-delay", "parcels", text("delay-ms", "0")))
	w.arrived("parcels", 1, waitTimeout)
	require.Eventually(t, func() bool { return strings.Contains(shipping.says("status"), leftAlone) }, waitTimeout, 200*time.Millisecond)
	checked := shipping.says("check")
	require.Equal(t, 3, strings.Count(checked, leftAlone), checked)
	require.NotRegexp(t, "delivered twice|will hold", checked)
	require.NotRegexp(t, "delivered twice|"+leftAlone, billing.says("check"))

	// The first team's restart hands the topics over, although its file differs. So does the second team's.
	first.stop()
	w.requireTimersOnce(40)
	first = billing.member()
	first.awaitDegraded("other_group", true)
	second.stop()
	w.requireTimersOnce(60)
	first.awaitDegraded("other_group", false)
	shipping.member().awaitDegraded("other_group", true)
	require.False(t, first.degraded("held"))

	out, err := billing.do("schedules", "set", "tick", "--target", w.topic("orders"), "--every", "1s", "--yes")
	require.NoError(t, err, out)
	require.Eventually(t, func() bool { return w.recordsIn("orders") >= 64 }, waitTimeout, 100*time.Millisecond)
	w.requireDistinctRuns()
}

func (w *testEnv) requireDistinctRuns() {
	w.t.Helper()
	var times []string
	for _, r := range testkafka.ReadAll(w.t, w.broker, w.topic("orders-delay"), w.recordsIn("orders-delay"), waitTimeout) {
		if at := header(r, "schedule-time"); at != "" {
			times = append(times, at)
		}
	}
	slices.Sort(times)
	require.NotEmpty(w.t, times)
	require.Equal(w.t, slices.Compact(slices.Clone(times)), times, "a run is repeated")
}

func TestTeamsThatStartTogetherSendOnce(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	billing, shipping := w.install("billing", justOrders), w.install("shipping", justOrders)
	w.timers(20, soon)
	members := []*process{billing.launchMember(), shipping.launchMember(), billing.launchMember(), shipping.launchMember()}
	for _, p := range members {
		p.awaitSettled()
	}
	w.requireTimersOnce(40)
}

func TestCleanStopHandsTopicsOver(t *testing.T) {
	t.Parallel()
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			const n = 8000 // With every second one pending, the progress does not fit in the commits.
			w := newTestEnv(t, testkafka.Need(t))
			old, renamed := w.install("old", justOrders), w.install("renamed", justOrders)
			for _, in := range []*installation{old, renamed} {
				in.edit("kafka:", "delivery: "+delivery+"\nkafka:")
			}
			first := old.member()
			w.timers(n, func(i int) time.Duration { return time.Duration(i/teamPartitions%2) * time.Hour })
			w.arrived("orders", n/2, waitTimeout)
			second := renamed.member()
			second.awaitDegraded("other_group", true)

			first.stop()
			w.requireTimersOnce(n/2 + 20)
			second.awaitPending(n/2, waitTimeout)
			require.False(t, second.degraded("held"))

			// The first group returns and waits, although it has commits. Those of the retry topic are as far as the second's.
			first = old.member()
			first.awaitDegraded("other_group", true)
			w.requireTimersOnce(n/2 + 40)
			require.Contains(t, old.says("check"), leftAlone)
			require.NotRegexp(t, "delivered twice|"+leftAlone, renamed.says("check"))
			require.False(t, second.degraded("other_group"))

			second.stop()
			w.requireTimersOnce(n/2 + 60)
			first.awaitPending(n/2, waitTimeout)
			first.stop()
			first = old.member()
			first.awaitPending(n/2, waitTimeout)
			w.requireTimersOnce(n/2 + 80)
			require.False(t, first.degraded("held"))
		})
	}
}

func TestSchedulesAreHandedOverWithoutRepeatedRun(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	old, renamed := w.install("old", justOrders, "--schedules"), w.install("renamed", justOrders, "--schedules")
	awaitRuns := func() {
		want := w.recordsIn("orders") + 4
		require.Eventually(t, func() bool { return w.recordsIn("orders") >= want }, waitTimeout, 100*time.Millisecond)
	}
	first := old.member()
	out, err := old.do("schedules", "set", "tick", "--target", w.topic("orders"), "--every", "1s", "--yes")
	require.NoError(t, err, out)
	renamed.member()
	awaitRuns()
	first.stop()
	awaitRuns()
	old.member()
	awaitRuns()
	w.requireDistinctRuns()
}

func TestRollingRestartAndPauseHandNothingOver(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	billing, shipping := w.install("billing", justOrders), w.install("shipping", justOrders)
	first := billing.member()
	second := shipping.member()
	next := billing.member()
	first.stop()
	w.requireTimersOnce(20)
	require.Empty(t, testkafka.Committed(t, w.broker, shipping.group, w.topic("orders-delay")))

	out, err := billing.do("targets", "pause", w.topic("orders"))
	require.NoError(t, err, out)
	next.stop()
	w.timers(20, soon)
	w.exactly("orders", 20, waitTimeout, 5*time.Second)
	require.True(t, second.degraded("other_group"))
}

func TestFirstTeamWaitsIfSecondStartedDuringItsRestart(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	billing, shipping := w.install("billing", justOrders), w.install("shipping", []string{"parcels", "orders"})
	first := billing.member()
	w.requireTimersOnce(20)
	first.stop()
	w.timers(20, soon)
	second := shipping.member()
	w.exactly("orders", 40, waitTimeout, 2*time.Second)
	require.False(t, second.degraded("held"))
	first = billing.member()
	w.requireTimersOnce(60)
	first.awaitDegraded("other_group", true)

	// Both restart, and the group that waited returns first.
	first.stop()
	second.stop()
	w.timers(20, soon)
	first = billing.member()
	w.exactly("orders", 80, waitTimeout, 2*time.Second)
	require.False(t, first.degraded("held"))
}

// retries writes n failures as Spring does. They name no group, so they return to orders.
func (w *testEnv) retries(n int) {
	w.t.Helper()
	w.toAllPartitions("orders-retry", n, func(int) []kgo.RecordHeader {
		return []kgo.RecordHeader{text("kafka_original-topic", w.topic("orders"))}
	})
}

// readRetries consumes the next n records of the retry topic in a group, and commits. The group has a member until leave is called.
func (w *testEnv) readRetries(group string, n int) (leave func()) {
	w.t.Helper()
	client := testkafka.Client(w.t, w.broker, kgo.ConsumerGroup(w.topic(group)), kgo.ConsumeTopics(w.topic("orders-retry")), kgo.DisableAutoCommit())
	for n > 0 {
		fetches := client.PollFetches(w.t.Context())
		require.NoError(w.t, fetches.Err())
		n -= fetches.NumRecords()
	}
	require.NoError(w.t, client.CommitUncommittedOffsets(w.t.Context()))
	return client.LeaveGroup
}

func TestRetryTopicIsLeftToItsRunningReaderUntilOperatorTakesIt(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	in := w.install("scheduler", justOrders)
	w.retries(30)
	w.readRetries("archiver", 30)
	p := in.member()
	w.timers(20, soon)
	w.exactly("orders", 20, waitTimeout, 4*time.Second)
	p.awaitDegraded("other_group", true)
	require.Contains(t, in.says("check"), "scheduler offsets take --topic "+w.topic("orders-retry"))

	out, err := in.do("offsets", "take", "--topic", w.topic("orders-retry"), "--yes")
	require.NoError(t, err, out)
	w.exactly("orders", 50, waitTimeout, time.Second)
	p.awaitDegraded("other_group", false)
}

func TestRetriesThatStoppedReaderFinishedAreHeld(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	in := w.install("scheduler", justOrders)
	w.retries(30)
	w.readRetries("billing-retry", 30)()
	w.retries(4)
	require.Contains(t, in.says("check"), "will hold")
	p := in.member()
	w.exactly("orders", 4, waitTimeout, 3*time.Second)
	p.awaitDegraded("held", true)

	out, err := in.do("offsets", "accept", "--overdue", "drop", "--yes")
	require.NoError(t, err, out)
	p.awaitDegraded("held", false)
	w.retries(4)
	w.exactly("orders", 8, waitTimeout, 2*time.Second)
}

func TestInstallationWithArchiverNoticesNothing(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	in := w.install("scheduler", justOrders)
	p := in.member()
	w.retries(8)
	w.readRetries("archiver", 8)()
	w.arrived("orders", 8, waitTimeout)
	p.stop()

	// The archiver reads a new partition before the scheduler does.
	_, err := testkafka.Admin(t, w.broker).CreatePartitions(t.Context(), 1, w.topic("orders-retry"))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(w.ends("orders-retry")) > teamPartitions }, waitTimeout, 100*time.Millisecond)
	added := w.record("orders-retry", "", text("kafka_original-topic", w.topic("orders")))
	added.Partition = teamPartitions
	testkafka.ProduceTo(t, w.broker, added)
	w.readRetries("archiver", 1)
	out, err := in.createTopics("--allow-drift")
	require.NoError(t, err, out)
	p = in.member()
	w.exactly("orders", 9, waitTimeout, time.Second)
	require.False(t, p.degraded("other_group") || p.degraded("held"))
}

func TestTopicsCreateRefusesSpringsRetryTopicAndProposesAnother(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("orders-retry", teamPartitions, nil)
	w.retries(30)
	leave := w.readRetries("billing-retry", 30)
	in, group := w.initialize("scheduler", justOrders), "g"+w.name[len(w.name)-8:]
	var refusal string
	for range 2 { // while the group runs, and after it has stopped
		var err error
		refusal, err = in.createTopics("--consumer-group", group)
		require.Error(t, err)
		require.Contains(t, refusal, w.topic("billing-retry"))
		leave()
	}

	proposed := regexp.MustCompile(`\{business_topic: (\S+), topics: (\S+), retry`).FindStringSubmatch(refusal)
	require.NotNil(t, proposed, refusal)
	in.edit("topics: ["+w.topic("orders-retry")+"]", "business_topic: "+proposed[1]+"\n    topics: "+proposed[2])
	out, err := in.createTopics("--consumer-group", group)
	require.NoError(t, err, out)
	in.member()
	cfg, err := config.Load(in.file, nil)
	require.NoError(t, err)
	retried := make(chan struct{})
	consumer, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         kafka.Options{Brokers: w.broker.Addrs()},
		ConsumerOptions: retry.ConsumerOptions{Group: group, Topics: []string{w.topic("orders")}, QuickAttempts: 1, Layout: cfg.Layout},
	}, func(_ context.Context, rec *delay.Record) error {
		if rec.Topic == w.topic("orders") {
			return errors.New("declined")
		}
		close(retried)
		return nil
	}, zaptest.NewLogger(t), nil)
	require.NoError(t, err)
	w.produce(w.record("orders", ""))
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	done := make(chan error, 1)
	go func() { done <- consumer.Run(ctx) }()
	select {
	case <-retried:
	case <-ctx.Done():
		t.Error("the retry has not arrived")
	}
	cancel()
	require.NoError(t, <-done)
	require.Equal(t, 1, w.recordsIn("orders-scheduled-retry"))
	require.Equal(t, 30, w.recordsIn("orders-retry"))
	require.Equal(t, w.topic("orders-dlq"), cfg.Layout(w.topic("orders")).DeadLetter)
}
