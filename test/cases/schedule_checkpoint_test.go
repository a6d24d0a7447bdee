package cases

import (
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

// subscriptions is a group with a schedule topic of three partitions, whose schedules run to the topic "charges".
type subscriptions struct {
	*verifier

	settings string
}

func newSubscriptions(l *verifier) *subscriptions {
	l.createWith("delay", 2, testkafka.LogAppendTime())
	l.createWith("schedule", 3, spec.TopicSettings())
	l.create("charges")
	return &subscriptions{l, fmt.Sprintf("schedules: {topics: [%s]}", l.topic("schedule"))}
}

// subscribe writes ten schedules, to all partitions.
func (s *subscriptions) subscribe(prefix string, headers ...kgo.RecordHeader) {
	var records []*kgo.Record
	for i := range int32(10) {
		r := s.record("schedule", "charges", append(slices.Clone(headers), text("schedule-missed", "all"))...)
		r.Key = fmt.Appendf(nil, "%s-%d", prefix, i)
		r.Value = []byte{}
		r.Partition = i % 3
		records = append(records, r)
	}
	testkafka.ProduceTo(s.t, s.broker, records...)
}

// chargesUntil waits until ten schedules have a run at or after a time. It returns the times of all runs by name, and fails if one repeats.
func (s *subscriptions) chargesUntil(at time.Time) map[string][]int64 {
	s.t.Helper()
	consumer := testkafka.Client(s.t, s.broker, kgo.ConsumeTopics(s.topic("charges")), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	times, reached := map[string][]int64{}, map[string]bool{}
	require.Eventually(s.t, func() bool {
		for _, r := range consumer.PollFetches(nil).Records() { //nolint:staticcheck // a nil context returns what is buffered
			times[string(r.Key)] = append(times[string(r.Key)], scheduledAt(r))
			if scheduledAt(r) >= at.UnixMilli() {
				reached[string(r.Key)] = true
			}
		}
		return len(reached) == 10
	}, waitTimeout, 50*time.Millisecond, "the runs of ten schedules: %v", lazy(func() any { return reached }))
	for name, all := range times {
		slices.Sort(all)
		require.Equal(s.t, slices.Compact(slices.Clone(all)), all, "a run of %s is repeated", name)
	}
	return times
}

func (s *subscriptions) awaitNewCharges() map[string][]int64 {
	s.t.Helper()
	return s.chargesUntil(time.Now().Add(2 * time.Second)) // Runs are written 1.5 s ahead.
}

func (s *subscriptions) stopTogether(members ...*process) {
	for _, p := range members {
		require.NoError(s.t, p.cmd.Process.Signal(syscall.SIGTERM))
	}
	for _, p := range members {
		require.NoError(s.t, p.Wait())
	}
}

// loseCommitAndMissRuns deletes the runner's group as soon as it is empty, and returns when runs are overdue.
func (s *subscriptions) loseCommitAndMissRuns() {
	missed := time.Now().Add(4 * time.Second)
	admin := testkafka.Admin(s.t, s.broker)
	require.Eventually(s.t, func() bool {
		deleted, err := admin.DeleteGroup(s.t.Context(), s.name+"-schedules")
		return err == nil && deleted.Err == nil
	}, waitTimeout, 200*time.Millisecond)
	<-time.After(time.Until(missed)) // the downtime
}

func TestSchedulesMissNoRunAfterARollingRestartAStopAndALostCommit(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		s := newSubscriptions(l)
		s.subscribe("tick", text("schedule-every", "1s"))
		first, second := s.member(s.settings), s.member(s.settings)
		s.awaitNewCharges()
		first.stop()
		third := s.member(s.settings)
		s.awaitNewCharges()
		s.stopTogether(second, third)
		s.loseCommitAndMissRuns()
		require.Contains(t, s.cliWith([]string{s.settings}, "schedules", "list", "-o", "json"), "as of the last clean stop")

		p := s.member(s.settings)
		for name, times := range s.awaitNewCharges() {
			require.EqualValues(t, len(times)-1, (times[len(times)-1]-times[0])/1000, "runs of %s are missing", name)
		}
		require.False(t, p.degraded("schedule_gap"))
	})
}

// The member that stops leaves a checkpoint of partitions that the other one goes on to run.
func TestCheckpointOfALeavingMemberRepeatsNoRunOfOneThatCrashesLater(t *testing.T) {
	t.Parallel()
	s := newSubscriptions(newVerifier(t, testkafka.Need(t), exactlyOnce))
	s.subscribe("tick", text("schedule-every", "1s"))
	leaving, staying := s.member(s.settings), s.member(s.settings)
	s.awaitNewCharges()
	leaving.stop()
	s.awaitNewCharges()
	staying.kill()
	s.loseCommitAndMissRuns()

	p := s.member(s.settings)
	p.awaitDegraded("schedule_gap", true)
	s.awaitNewCharges()
}

// The broker's minute stands for a week. By the end of the stop, both groups' commits have expired, and the source is empty.
func TestMonthlyRunsAreSentAfterAStopThatOutlastsCommitsAndSource(t *testing.T) {
	t.Parallel()
	s := newSubscriptions(newVerifier(t, shortOffsetRetention(t).broker, atLeastOnce))
	s.broker.CreateTopic(s.progressTopic(), 3, map[string]string{"retention.ms": "600000"})
	millis := func(at time.Time) string { return strconv.FormatInt(at.UnixMilli(), 10) }
	p := s.member(s.settings)
	joined := time.Now()
	s.subscribe("earlier", text("schedule-every", "30d"), text("schedule-start", millis(joined)))
	s.chargesUntil(joined)
	due := time.Now().Add(30 * time.Second)
	s.subscribe("sub", text("schedule-every", "1mo"), text("schedule-zone", "UTC"), text("schedule-start", millis(due)))
	p.stop()

	testkafka.SetTopicConfig(t, s.broker, s.topic("delay"), "retention.ms", "20000")
	admin := testkafka.Admin(t, s.broker)
	require.Eventually(t, func() bool {
		starts, err := admin.ListStartOffsets(t.Context(), s.topic("delay"))
		deleted := starts[s.topic("delay")][0].Offset + starts[s.topic("delay")][1].Offset
		commits := len(testkafka.Committed(t, s.broker, s.name+"-schedules", s.topic("schedule"))) + len(testkafka.Committed(t, s.broker, s.name, s.topic("delay")))
		return err == nil && deleted == 10 && commits == 0
	}, 3*time.Minute, 2*time.Second, "the commits and the source's records have not expired")
	testkafka.SetTopicConfig(t, s.broker, s.topic("delay"), "retention.ms", "604800000")

	p = s.member(s.settings)
	times := s.chargesUntil(due)
	require.Len(t, times, 20)
	require.Equal(t, []int64{due.UnixMilli()}, times["sub-0"])
	require.False(t, p.degraded("schedule_gap") || p.degraded("held"), "%v", p.status().Health)
}
