package cases

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// ofTenant gives the nth record of a tenant its header, one of two keys in each partition, and that partition.
func ofTenant(r *kgo.Record, tenant string, nth, partitions int) *kgo.Record {
	r.Headers = append(r.Headers, text("tenant", tenant))
	r.Key = fmt.Appendf(nil, "%s/%d", tenant, nth%(2*partitions))
	r.Partition = int32(nth % partitions)
	return r
}

// arrivals follows a target as a read_committed consumer.
type arrivals struct {
	t        *testing.T
	client   *kgo.Client
	seen     map[int]bool
	lastOf   map[string]int // the highest number that has arrived, by key
	byTenant map[string]int // distinct records
}

func (w *testEnv) arrivals(suffix string) *arrivals {
	client := testkafka.Client(w.t, w.broker, kgo.ConsumeTopics(w.topic(suffix)),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return &arrivals{t: w.t, client: client, seen: map[int]bool{}, lastOf: map[string]int{}, byTenant: map[string]int{}}
}

// readUntil reads one record at a time until done. The first copies of a key's records must have ascending numbers.
func (a *arrivals) readUntil(done func() bool) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), waitTimeout)
	defer cancel()
	for !done() {
		require.NoError(a.t, ctx.Err(), "stuck at %v", a.byTenant)
		for _, r := range a.client.PollRecords(ctx, 1).Records() {
			n := numbered(a.t, r)
			if a.seen[n] {
				continue
			}
			require.GreaterOrEqual(a.t, n, a.lastOf[string(r.Key)], "the order of the key %s", r.Key)
			a.seen[n] = true
			a.lastOf[string(r.Key)] = n
			a.byTenant[header(r, "tenant")]++
		}
	}
}

// The quiet tenants' records come after the campaign, in the log and by due time. Those of the second round are written while
// the scheduler is down, so it finds them behind the rest of the campaign.
func TestQuietTenantsPassCampaignAlsoAfterKill(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		const partitions, campaign, quiet, each = 3, 4000, 5, 8
		l.createWith("delay", partitions, nil)
		limited := fmt.Sprintf("targets: {tenant_header: tenant, limits: [{topics: [%s], rate: 100/s}]}", l.topic("a"))
		got := l.arrivals("a")
		writeQuiet := func(round string) {
			l.stream(quiet*each, func(i int) *kgo.Record {
				return ofTenant(l.delayed("a", 0, 0), round+strconv.Itoa(i/each), i, partitions)
			})
		}
		requireQuietFirst := func(rounds int) {
			got.readUntil(func() bool {
				return len(got.seen)-got.byTenant["noisy"] == rounds*quiet*each || got.byTenant["noisy"] == campaign/2
			})
			require.Less(t, got.byTenant["noisy"], campaign/2, "the quiet tenants wait for the campaign: %v", got.byTenant)
		}
		p := l.member(l.static("one"), limited)
		require.Eventually(t, func() bool { return len(testkafka.Committed(t, l.broker, l.name, l.topic("delay"))) == partitions },
			waitTimeout, 20*time.Millisecond, "without a commit, overdue records would wait for an operator after the kill")
		l.stream(campaign, func(i int) *kgo.Record { return ofTenant(l.delayed("a", 0, 0), "noisy", i, partitions) })
		got.readUntil(func() bool { return len(got.seen) > 0 })

		writeQuiet("before-")
		requireQuietFirst(1)

		p.kill()
		writeQuiet("after-")
		p = l.member(l.static("one"), limited)
		requireQuietFirst(2)

		p = l.restart(p, l.static("one"), "targets: {tenant_header: tenant}")
		got.readUntil(func() bool { return len(got.seen) == l.asked("a") })
		l.settle(partitions, 0, p)
		l.finish(0, p)
		require.Empty(t, l.duplicates())
	})
}

// Both members have new records and retries of the tenant. A slow machine can only spread them out.
func TestTenantRateCoversTwoMembersAndRetries(t *testing.T) {
	t.Parallel()
	const partitions, perSecond, each = 4, 20, 32
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("pay-delay", partitions, nil)
	w.createWith("pay-retry", partitions, nil)
	w.create("pay", "pay-billing-redelivery", "pay-dlq")
	sources := fmt.Sprintf("sources: [{topics: [%s]}, {topics: [%s], retry: {steps: [1ms]}}]", w.topic("pay-delay"), w.topic("pay-retry"))
	limits := fmt.Sprintf("targets: {tenant_header: tenant, limits: [{topics: [%[1]s], rate: 500/s}, {topics: [%[1]s/acme], rate: %d/s}]}", w.topic("pay"), perSecond)
	members := []*process{w.startUnready(sources, limits), w.startUnready(sources, limits)}
	awaitShares(t, w.topic("pay-delay"), partitions, members...)
	awaitShares(t, w.topic("pay-retry"), partitions, members...)

	var records []*kgo.Record
	for i := range each {
		for _, tenant := range []string{"acme", "free"} {
			fresh := w.record("pay-delay", "pay", text("delay-ms", "0"))
			retry := w.record("pay-retry", "", text("original-topic", w.topic("pay")), text("target-group", "billing"))
			records = append(records, ofTenant(fresh, tenant, i, partitions), ofTenant(retry, tenant, i, partitions))
		}
	}
	testkafka.ProduceTo(t, w.broker, records...)

	times := map[string][]int64{}
	for _, r := range slices.Concat(w.complete("pay", 2*each, waitTimeout), w.complete("pay-billing-redelivery", 2*each, waitTimeout)) {
		times[header(r, "tenant")] = append(times[header(r, "tenant")], ms(r))
	}
	require.Len(t, times["acme"], 2*each)
	require.LessOrEqual(t, mostInASecond(times["acme"]), perSecond)
	require.Empty(t, w.all("pay-dlq"))
}
