package cases

import (
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// These tests use the file of "config init", and read with Java's default, read_uncommitted. test/checker has the runs with
// several kills.

const readmePartitions = 12

func newCrashSetup(t *testing.T) readmeSetup {
	s := newReadmeSetup(t, testkafka.Need(t))
	s.createTopics(0, "--partitions", strconv.Itoa(readmePartitions), "--replication", "1")
	return s
}

func (s readmeSetup) run() *process {
	s.t.Helper()
	listen := freeAddress(s.t)
	p := s.launch(exec.Command(binary(s.t), "run", "-c", s.file, "--http-listen", listen))
	p.listen = listen
	p.ready()
	return p
}

// timers writes n records, whose keys are their numbers.
func (s readmeSetup) timers(n int, due func(i int) time.Time) {
	s.t.Helper()
	value := make([]byte, 100)
	s.stream(n, func(i int) *kgo.Record {
		r := s.record("orders-delay", "orders", text("deliver-at", millis(due(i))))
		r.Key, r.Value, r.Partition = []byte(strconv.Itoa(i)), value, int32(i%readmePartitions)
		return r
	})
}

// killAt kills a process as soon as a topic has n records.
func (s readmeSetup) killAt(p *process, suffix string, n int) {
	s.t.Helper()
	admin := testkafka.Admin(s.t, s.broker)
	require.Eventually(s.t, func() bool {
		ends, _ := admin.ListEndOffsets(s.t.Context(), s.topic(suffix)) // An error is retried at the next poll.
		sum := 0
		ends.Each(func(end kadm.ListedOffset) { sum += int(end.Offset) })
		return sum >= n
	}, waitTimeout, time.Millisecond)
	p.kill()
	s.t.Logf("killed with %d records in %s", s.recordsIn(suffix), suffix)
}

// requireEachKeyOnce waits until the scheduler has committed n or more records, and then reads the target and the dead letters.
func (s readmeSetup) requireEachKeyOnce(n int) (delivered, dead []*kgo.Record) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		var committed int64
		for _, c := range testkafka.Committed(s.t, s.broker, s.topic("orders-scheduler"), s.topic("orders-delay")) {
			committed += c.Offset
		}
		return committed >= int64(n) && committed == int64(s.recordsIn("orders-delay"))
	}, waitTimeout, 200*time.Millisecond)
	delivered, dead = s.all("orders"), s.all("orders-dlq")
	keys := make(map[string]bool, n)
	for _, r := range slices.Concat(delivered, dead) {
		keys[string(r.Key)] = true
	}
	require.Zero(s.t, n-len(keys), "lost records")
	require.Zero(s.t, len(delivered)+len(dead)-n, "repeated records")
	return delivered, dead
}

func TestChaosKillInABurstRepeatsNothing(t *testing.T) {
	const n = 1_000_000
	s := newCrashSetup(t)
	p := s.run()
	due := time.Now().Add(30 * time.Second)
	s.timers(n, func(int) time.Time { return due })
	s.killAt(p, "orders", n/4)

	s.run()
	_, dead := s.requireEachKeyOnce(n)
	require.Empty(t, dead)
}

func TestChaosKillAmongMonthlyRunsRepeatsNoCharge(t *testing.T) {
	const n = 60_000
	s := newCrashSetup(t)
	p := s.run()
	start := time.Now().Add(15 * time.Second)
	partitions := len(s.ends("orders-schedule"))
	s.stream(n, func(i int) *kgo.Record {
		r := s.record("orders-schedule", "orders", text("schedule-every", "1mo"), text("schedule-zone", "UTC"), text("schedule-start", millis(start)))
		r.Key, r.Value, r.Partition = []byte(strconv.Itoa(i)), []byte("charge"), int32(i%partitions)
		return r
	})
	s.killAt(p, "orders-delay", 1)

	s.run()
	_, dead := s.requireEachKeyOnce(n)
	require.Empty(t, dead)
}

func TestF21DeliveredRecordDoesNotExpireAfterACrash(t *testing.T) {
	t.Parallel()
	const n, lateness = 600, 3 * time.Second
	s := newCrashSetup(t)
	file, err := os.ReadFile(s.file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.file, []byte(strings.Replace(string(file), "max_delay:", "max_lateness: "+lateness.String()+", max_delay:", 1)), 0o600))
	p := s.run()
	first := time.Now().Add(3 * time.Second)
	s.timers(n, func(i int) time.Time { return first.Add(time.Duration(i) * 10 * time.Millisecond) })
	s.killAt(p, "orders", n/4)
	<-time.After(lateness + time.Second) // the downtime

	s.run()
	delivered, dead := s.requireEachKeyOnce(n)
	t.Logf("%d were delivered, and %d expired", len(delivered), len(dead))
}
