package cases

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// stoppedService is a group of two members on a broker whose minute stands for a week.
type stoppedService struct {
	*verifier

	operator  *deployment
	stoppedAt time.Time
}

// stoppedPartitions counts those of the topic delay, and the one of short-delay, which has nothing pending and a short retention.
const stoppedPartitions = 3

func TestF27ServiceContinuesAfterItsCommitsExpire(t *testing.T) {
	t.Parallel()
	broker := shortOffsetRetention(t).broker
	unattended := runAndStop(newVerifier(t, broker, atLeastOnce))
	exact := runAndStop(newVerifier(t, broker, exactlyOnce))

	unattended.awaitExpiry()
	report := unattended.operator.says("check", "-o", "json")
	require.Contains(t, report, "their checkpoints")
	require.NotContains(t, report, "will hold")
	require.NotContains(t, report, "are lost")
	require.Equal(t, 200, unattended.searchCount())
	members := unattended.startMembers()
	unattended.awaitAll("a")
	unattended.resumeAndFinish(members)

	exact.awaitExpiry()
	require.Contains(t, exact.operator.says("check", "-o", "json"), "will hold")
	require.Equal(t, 200, exact.searchCount())
	members = exact.startMembers()
	exact.settle(stoppedPartitions, 200, members...)
	require.Equal(t, 2500, exact.total())
	since := exact.stoppedAt.Format(time.RFC3339Nano)
	require.Eventually(t, func() bool { // The preview needs the commits with the holds.
		return strings.Contains(exact.operator.says("offsets", "accept", "--dry-run", "--since", since), "drops 100 records for "+exact.topic("b"))
	}, waitTimeout, time.Second)
	exact.operator.must("offsets", "accept", "--yes", "--overdue", "send")
	exact.resumeAndFinish(members)
}

// runAndStop delivers 2,500 records, and stops all members at once. 100 records wait for a pause, and 100 fall due later.
func runAndStop(l *verifier) *stoppedService {
	s := &stoppedService{verifier: l, operator: &deployment{testEnv: l.testEnv, delivery: l.delivery, group: l.name}}
	l.targets("b")
	l.createWith("delay", 2, testkafka.LogAppendTime())
	l.createWith("short-delay", 1, map[string]string{"retention.ms": "60000"})
	l.create("short-dlq")
	l.broker.CreateTopic(l.progressTopic(), 3, map[string]string{"retention.ms": "600000"})
	s.operator.must("targets", "pause", l.topic("b"))
	members := s.startMembers()
	records := slices.Concat(s.spread(2000, "a", 0), s.spread(100, "b", 0))
	l.rnd.Shuffle(len(records), reflect.Swapper(records))
	for _, r := range s.spread(500, "a", 0) {
		r.Topic = l.topic("short-delay")
		r.Partition = 0
		records = append(records, r)
	}
	testkafka.ProduceTo(l.t, l.broker, records...)
	l.awaitAll("a")
	l.awaitExact(stoppedPartitions, members...)
	testkafka.ProduceTo(l.t, l.broker, s.spread(100, "a", 50*time.Second)...)
	l.settle(stoppedPartitions, 200, members...)

	s.stoppedAt = time.Now()
	for _, p := range members {
		require.NoError(l.t, p.cmd.Process.Signal(syscall.SIGTERM))
	}
	for _, p := range members {
		require.NoError(l.t, p.Wait())
	}
	require.Contains(l.t, s.logs(members), "retention.ms of "+l.topic("short-delay")+" deletes unsent records")
	require.Equal(l.t, l.delivery == exactlyOnce, strings.Contains(s.logs(members), "the commits expire (offsets.retention.minutes)"))
	return s
}

func (s *stoppedService) spread(n int, target string, wait time.Duration) (records []*kgo.Record) {
	for i := range int32(n) {
		r := s.delayed(target, 0, wait)
		r.Partition = i % 2
		records = append(records, r)
	}
	return records
}

func (s *stoppedService) startMembers() []*process { return []*process{s.member(), s.member()} }

func (s *stoppedService) logs(members []*process) string {
	var all strings.Builder
	for _, p := range members {
		text, err := os.ReadFile(p.log)
		require.NoError(s.t, err)
		all.Write(text)
	}
	return all.String()
}

func (s *stoppedService) awaitExpiry() {
	require.Eventually(s.t, func() bool {
		return len(testkafka.Committed(s.t, s.broker, s.name, s.topic("delay"))) == 0
	}, 3*time.Minute, 2*time.Second, "the commits have not expired")
}

// searchCount returns how many records a search finds pending.
func (s *stoppedService) searchCount() int {
	out, err := s.operator.command("pending", "list", "--limit", "5000", "-o", "json").Output()
	require.NoError(s.t, err)
	var list struct{ Records []struct{} }
	require.NoError(s.t, json.Unmarshal(out, &list))
	return len(list.Records)
}

func (s *stoppedService) resumeAndFinish(members []*process) {
	s.operator.must("targets", "resume", s.topic("b"))
	s.awaitAll("a", "b")
	s.settle(stoppedPartitions, 0, members...)
	for _, p := range members {
		for _, reason := range []string{"held", "gone_records", "unaccounted", "offset_reset", "retention"} {
			require.False(s.t, p.degraded(reason), "%v", p.status().Health)
		}
	}
	s.finish(0, members...)
	require.Empty(s.t, s.duplicates())
}
