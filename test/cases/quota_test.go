package cases

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// newQuotaVerifier gives the test's processes their own client id, so that its quotas affect no other test.
func newQuotaVerifier(t *testing.T, delivery string, partitions int) *verifier {
	t.Helper()
	l := newVerifier(t, testkafka.Need(t), delivery)
	t.Setenv("SCHEDULER_KAFKA_CLIENT_ID", l.name)
	t.Setenv("SCHEDULER_KAFKA_METADATA_REFRESH", "30s") // the default
	l.createWith("delay", partitions, nil)
	return l
}

// throttleRequests sets a quota that any request exceeds. Kafka caps the throttle time of that quota at one second.
// Fetches get a quota that allows a few, because Kafka answers the others without records.
func (l *verifier) throttleRequests() {
	l.t.Helper()
	for _, role := range []string{"admin", "commit", "group", "produce"} {
		testkafka.SetQuota(l.t, l.broker, "request_percentage", 0.00001, l.name+"-"+role)
	}
	testkafka.SetQuota(l.t, l.broker, "request_percentage", 0.2, l.name+"-fetch")
}

func (l *verifier) groupMember(fastFailover bool, extra ...string) *process {
	l.t.Helper()
	group := fmt.Sprintf("group: {id: %s, fast_failover: %t}", l.name, fastFailover)
	return l.start(append(extra, group, "delivery: "+l.delivery)...)
}

func (l *verifier) awaitShared(partitions int, members ...*process) {
	l.t.Helper()
	require.Eventually(l.t, func() bool {
		return !slices.ContainsFunc(members, func(p *process) bool { return len(p.status().Partitions) != partitions/len(members) })
	}, waitTimeout, 100*time.Millisecond, "the members do not share the partitions")
}

// trickle produces ten records a second.
func (l *verifier) trickle(partitions int) (stop func() int) {
	return l.steady(100*time.Millisecond, func(i int) *kgo.Record {
		r := l.delayed("a", 0, time.Second)
		r.Partition = int32(i % partitions)
		return r
	})
}

func (l *verifier) requireStatusNamesQuota() {
	l.t.Helper()
	var out string
	for began := time.Now(); !strings.Contains(out, "request_percentage"); {
		require.Less(l.t, time.Since(began), waitTimeout, "status does not name the quota:\n%s", out)
		out, _ = l.exit("status")
		l.t.Log(out)
	}
}

func TestChaosRequestQuotaOnlySlowsDelivery(t *testing.T) {
	const partitions = 4
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			l := newQuotaVerifier(t, delivery, partitions)
			l.throttleRequests()
			began := time.Now()
			first := l.groupMember(false)
			t.Logf("ready after %v", time.Since(began))
			stop := l.trickle(partitions)
			l.await(20, "a")
			second := l.groupMember(false)
			l.awaitShared(partitions, first, second)
			l.await(l.asked("a")+80, "a") // longer than the lease that the assignment grants
			l.requireStatusNamesQuota()
			second.stop()
			stop()
			l.awaitAll("a")
			l.settle(partitions, 0, first)
			l.awaitExact(partitions, first)
			l.finish(0, first)
			require.Empty(t, l.duplicates())
		})
	}
}

func TestChaosStatusNamesTheQuotaThatEndsAShortLease(t *testing.T) {
	l := newQuotaVerifier(t, atLeastOnce, 2)
	p := l.groupMember(true)
	stop := l.trickle(2)
	testkafka.SetQuota(t, l.broker, "request_percentage", 0.00001, l.name+"-commit")
	p.awaitDegraded("lease", true)
	l.requireStatusNamesQuota()
	testkafka.SetQuota(t, l.broker, "request_percentage", 1000, l.name+"-commit")
	stop()
	l.awaitAll("a")
	p.awaitDegraded("quota", false)
	l.finish(0, p)
	require.Empty(t, l.duplicates())
}

// The burst is in one member's only partition. The other member commits without a gap, and so may evict.
func TestChaosByteQuotaCausesNoEviction(t *testing.T) {
	const recordBytes = 10_000
	rate := many(500_000, 2_000_000)
	burst := many(10_000_000, 80_000_000)
	l := newQuotaVerifier(t, exactlyOnce, 2)
	testkafka.SetQuota(t, l.broker, "producer_byte_rate", float64(rate), l.name+"-produce")
	members := []*process{l.groupMember(true), l.groupMember(true)}
	l.awaitShared(2, members...)
	due := time.Now().Add(evictAfter)
	l.burst(burst/recordBytes, recordBytes, due)
	l.awaitAll("a")
	var evictions, throttled float64
	for _, p := range members {
		evictions += p.metric("delay_scheduler_group_evictions_total")
		throttled += p.metric("delay_scheduler_produce_throttle_seconds_total")
	}
	t.Logf("delivered in %v, throttled for %.0f s, %v evictions", time.Since(due), throttled, evictions)
	require.Positive(t, throttled)
	require.Zero(t, evictions)
	l.finish(0, members...)
	require.Empty(t, l.duplicates())
}

func TestChaosBurstThatTheQuotaAllowsInNoSingleTransactionIsDelivered(t *testing.T) {
	l := newQuotaVerifier(t, exactlyOnce, 1)
	testkafka.SetQuota(t, l.broker, "producer_byte_rate", 500_000, l.name+"-produce")
	p := l.groupMember(false, "transaction: {timeout: 10s}")
	l.burst(1400, 10_000, time.Now().Add(3*time.Second))
	l.awaitAll("a")
	l.finish(0, p)
	require.Empty(t, l.duplicates())
}

// burst writes incompressible records with one due time to partition 0.
func (l *verifier) burst(n, size int, due time.Time) {
	l.t.Helper()
	noise := rand.NewChaCha8([32]byte{})
	l.stream(n, func(int) *kgo.Record {
		r := l.delayed("a", 0, max(time.Until(due), 0).Truncate(time.Millisecond))
		padding := make([]byte, size)
		_, _ = noise.Read(padding) // It never fails.
		r.Value = append(r.Value, padding...)
		return r
	})
}
