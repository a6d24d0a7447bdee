package security

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/service/cluster/preflight"
)

func TestTargetsAreReadOnThreeBrokersOnlyWithTheirACL(t *testing.T) {
	testkafka.NeedLaunch(t)
	b := testkafka.Start(t, testkafka.WithBrokers(3), testkafka.WithTLS(), testkafka.WithSASL(testkafka.Plain),
		testkafka.WithACLs(), testkafka.WithUser(user, password))

	t.Run("with the printed ACLs, kills repeat nothing and timers arrive beside their keys", func(t *testing.T) {
		s := newShop(t, b)
		b.Grant(s.printed()...)

		got := s.deliverThroughKills()

		require.Zero(t, got.repeats)
		require.Zero(t, got.misplaced)
		notes := s.notes()
		require.Len(t, notes, 1)
		require.Equal(t, preflight.IDPartitioner, notes[0].ID)
	})
	t.Run("without Read on the target, it is healthy and on time, and loses nothing", func(t *testing.T) {
		s := newShop(t, b)
		printed := s.printed()
		i := slices.Index(printed, testkafka.Access{User: user, Topic: s.target(), Operation: kadm.OpRead})
		b.Grant(slices.Delete(printed, i, i+1)...)

		got := s.deliverThroughKills()

		require.Positive(t, got.repeats, "the kills of this test would repeat records")
		require.Positive(t, got.misplaced)
		require.Less(t, got.lateness, 4*time.Second, "no record waits for the 5 s of a search or a sample")
		notes := s.notes()
		require.Len(t, notes, 1)
		require.Equal(t, "topic "+s.target(), notes[0].Subject)
		require.Regexp(t, "a crash repeats .* murmur2", notes[0].Found)
	})
}

const shopPartitions, shopKeys = 6, 200

// shop is a service that has written its orders with librdkafka's partitioner, and has a scheduler for their timers.
type shop struct {
	*world
	config, addr string
	admin        *kadm.Client
}

func orderKey(i int) []byte { return fmt.Append(nil, "order-", i%shopKeys) }

func orderPartition(key []byte) int32 { return int32(crc32.ChecksumIEEE(key) % shopPartitions) }

func newShop(t *testing.T, b *testkafka.Cluster) *shop {
	s := &shop{world: &world{t: t, broker: b, name: testkafka.UniqueName(t), dir: t.TempDir()}, admin: testkafka.Admin(t, b)}
	for _, topic := range []string{s.source(), s.target(), s.name + "-dlq"} {
		b.CreateTopic(topic, shopPartitions, map[string]string{"message.timestamp.type": "LogAppendTime", "retention.ms": "-1", "min.insync.replicas": "2"})
	}
	var orders []*kgo.Record
	for i := range shopKeys {
		orders = append(orders, &kgo.Record{Topic: s.target(), Key: orderKey(i), Partition: orderPartition(orderKey(i))})
	}
	testkafka.ProduceTo(t, b, orders...)

	var err error
	s.addr, err = port.Free()
	require.NoError(t, err)
	s.config = s.file("scheduler.yaml", fmt.Sprintf(`
kafka:
  brokers: [%s]
  tls: {enabled: true, ca_file: %s}
  sasl: {mechanism: plain, username: %s, password_file: %s}
group: {id: %[5]s}
sources: [{topics: [%[5]s-delay]}]
targets: {allow: [%[5]s]}
http: {listen: "%s"}
`, strings.Join(b.Addrs(), ", "), s.file("ca.pem", string(b.Authority().PEM())), user, s.file("password", password), s.name, s.addr))
	return s
}

func (s *shop) command(args ...string) *exec.Cmd {
	return exec.Command(testproc.Scheduler(s.t), append(args, "-c", s.config)...)
}

// succeed returns the JSON output of a command that must exit with 0.
func (s *shop) succeed(args ...string) []byte {
	s.t.Helper()
	out, err := s.command(append(args, "-o", "json")...).Output()
	require.NoError(s.t, err, "%s: %s", args, out)
	return out
}

func (s *shop) printed() (all []testkafka.Access) {
	var rules []preflight.AccessRule
	require.NoError(s.t, json.Unmarshal(s.succeed("topics", "acls", "--principal", "User:"+user), &rules))
	for _, r := range rules {
		all = append(all, access(s.t, r))
	}
	return all
}

// notes requires that "check --strict" passes, and returns its notes.
func (s *shop) notes() []preflight.Finding {
	var findings []preflight.Finding
	require.NoError(s.t, json.Unmarshal(s.succeed("check", "--strict"), &findings))
	return slices.DeleteFunc(findings, func(f preflight.Finding) bool { return !f.Note })
}

type deliveries struct {
	repeats, misplaced int
	lateness           time.Duration // the worst, without the time in which no scheduler was ready
}

// deliverThroughKills kills and restarts the scheduler three times while timers fall due. It requires that none is lost, and
// that the last process is healthy.
func (s *shop) deliverThroughKills() deliveries {
	t := s.t
	const kills = 3
	stopLoad := s.writeTimers()
	var ready []time.Time
	for i := 0; i <= kills; i++ {
		p := testproc.Run(t, s.command("run", "--set", "group.instance_id=only"))
		require.NoError(t, p.AwaitReady(t.Context(), s.addr, patience))
		ready = append(ready, time.Now())
		// The kills fall at different times between two commits.
		until := s.delivered() + int64(2000+150*i)
		require.Eventually(t, func() bool { return s.delivered() > until }, patience, 20*time.Millisecond)
		if i < kills {
			p.Kill()
		}
	}
	got := s.readTimers(stopLoad(), ready)
	t.Logf("%+v", got)

	s.succeed("health", "--strict")
	require.Eventually(t, func() bool { // The last report can be from before the process had caught up.
		out, err := s.command("status").CombinedOutput()
		t.Logf("%s", out)
		return err == nil
	}, patience, 5*time.Second)
	return got
}

func (s *shop) delivered() (n int64) {
	ends, err := s.admin.ListEndOffsets(s.t.Context(), s.target())
	require.NoError(s.t, err)
	ends.Each(func(end kadm.ListedOffset) { n += end.Offset })
	return n
}

// writeTimers writes up to 500 timers a second, with their numbers as values, until stop is called. stop returns their count.
func (s *shop) writeTimers() (stop func() int) {
	client := testkafka.Client(s.t, s.broker)
	ctx, cancel := context.WithCancel(s.t.Context())
	var written int
	var err error
	var writer sync.WaitGroup
	s.t.Cleanup(writer.Wait)
	writer.Go(func() {
		for err == nil && wait.Sleep(ctx, 50*time.Millisecond) {
			var timers []*kgo.Record
			for ; len(timers) < 25; written++ {
				timers = append(timers, &kgo.Record{Topic: s.source(), Key: orderKey(written), Value: fmt.Append(nil, written), Headers: []kgo.RecordHeader{
					{Key: "target-topic", Value: []byte(s.target())}, {Key: "delay-ms", Value: fmt.Append(nil, written*37%2000)},
				}})
			}
			err = client.ProduceSync(s.t.Context(), timers...).FirstErr()
		}
	})
	return func() int {
		cancel()
		writer.Wait()
		require.NoError(s.t, err)
		return written
	}
}

// readTimers reads the target to its end, once that has all timers. ready has the times at which the processes became ready.
func (s *shop) readTimers(timers int, ready []time.Time) (got deliveries) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	client := testkafka.Client(s.t, s.broker, kgo.ConsumeTopics(s.target()))
	seen := map[string]bool{}
	for read := int64(0); len(seen) < timers || read < s.delivered(); {
		records := client.PollFetches(ctx).Records()
		require.NoError(s.t, ctx.Err(), "%d of %d timers have arrived", len(seen), timers)
		read += int64(len(records))
		for _, r := range records {
			if r.Value == nil { // an order
				continue
			}
			if seen[string(r.Value)] {
				got.repeats++
			}
			seen[string(r.Value)] = true
			if r.Partition != orderPartition(r.Key) {
				got.misplaced++
			}
			got.lateness = max(got.lateness, s.lateness(r, ready))
		}
	}
	return got
}

// lateness counts from the due time, or from when the process that sent the record became ready.
func (s *shop) lateness(r *kgo.Record, ready []time.Time) time.Duration {
	id := string(r.Headers[slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == "delay-id" })].Value)
	due, err := strconv.ParseInt(id[strings.LastIndex(id, "/")+1:], 10, 64)
	require.NoError(s.t, err)
	late := r.Timestamp.Sub(time.UnixMilli(due))
	require.GreaterOrEqual(s.t, late, time.Duration(0), "%s is early", id)
	for _, at := range ready {
		if at.UnixMilli() > due {
			late = min(late, r.Timestamp.Sub(at).Abs())
		}
	}
	return late
}
