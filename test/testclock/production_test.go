package testclock

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

func TestMain(m *testing.M) { os.Exit(testkafka.Main(m)) }

// partitions is the partition count under "dev -c".
const partitions = 3

const poll = 50 * time.Millisecond

func TestSameFileAndRecordsGiveSameOutcomesUnderDevAndInProduction(t *testing.T) {
	t.Parallel()
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			cluster := testkafka.Need(t)
			f := newSharedFile(t, cluster, delivery)
			production := f.play(f.inProduction(t, cluster))
			underDev := f.play(f.underDev(t))
			onTestClock := f.play(f.underDev(t, "--test-clock"))

			for i, c := range sourceCases {
				t.Run(cmp.Or(c.settings, "defaults"), func(t *testing.T) {
					requireOutcomes(t, c.want, production[i])
					require.Equal(t, production[i], underDev[i], "under dev")
					if c.wantOnTestClock != nil {
						requireOutcomes(t, c.wantOnTestClock, onTestClock[i])
					} else {
						require.Equal(t, production[i], onTestClock[i], "on the test clock")
					}
				})
			}
		})
	}
}

func requireOutcomes(t *testing.T, want, got []string) {
	t.Helper()
	require.Len(t, got, len(want))
	for i := range want {
		require.Subset(t, strings.Fields(got[i]), strings.Fields(want[i]))
	}
}

func named(text, business string) string { return strings.ReplaceAll(text, "@", business) }

// sharedFile is production's configuration, with the source of every case.
type sharedFile struct {
	path   string
	config *config.Config
}

func newSharedFile(t *testing.T, cluster testkafka.Endpoint, delivery string) sharedFile {
	group := testkafka.UniqueName(t)
	var text strings.Builder
	fmt.Fprintf(&text, `
kafka: {brokers: %q, metadata_refresh: 1s}
group: {id: %s}
http: {listen: %q}
log: {level: error}
delivery: %s
forward: {partitioner: crc32}
sources:
`, cluster.Addrs()[0], group, freeAddress(t), delivery)
	for i, c := range sourceCases {
		fmt.Fprintf(&text, "  - {%s}\n", named(c.source, businessTopic(group, i)))
	}
	file := configFile(t, text.String())
	c, err := config.Load(file, nil)
	require.NoError(t, err)
	return sharedFile{path: file, config: c}
}

// businessTopic is short, because a dead letter's detail shortens a long name.
func businessTopic(group string, i int) string {
	return fmt.Sprintf("c%02d%s", i, group[len(group)-8:])
}

// outputs returns the target and the dead-letter topic of a case.
func (f sharedFile) outputs(i int) (business, deadLetters string) {
	business = businessTopic(f.config.Group.ID, i)
	return business, cmp.Or(f.config.Sources[i].DeadLetterTopic, business+"-dlq")
}

func (f sharedFile) inProduction(t *testing.T, cluster *testkafka.Cluster) *side {
	for i, c := range sourceCases {
		business, deadLetters := f.outputs(i)
		topics := append([]string{business, deadLetters}, f.config.Sources[i].Topics...)
		for _, line := range c.records {
			topics = append(topics, strings.Fields(named(line, business))[0])
		}
		slices.Sort(topics)
		for _, topic := range slices.Compact(topics) {
			cluster.CreateTopic(topic, partitions, testkafka.LogAppendTime())
		}
	}
	p := testproc.Run(t, exec.Command(testproc.Scheduler(t), "run", "-c", f.path))
	require.NoError(t, p.AwaitReady(t.Context(), f.config.HTTP.Listen, timeout))
	return newSide(t, p, cluster, f.path)
}

func (f sharedFile) underDev(t *testing.T, flags ...string) *side {
	d := launch(t, t.TempDir(), append(flags, "-c", f.path)...)
	s := newSide(t, d.Process, testkafka.Addrs{d.Brokers}, d.Config)
	if slices.Contains(flags, "--test-clock") {
		s.clock = d
		return s
	}
	c, err := config.Load(d.Config, nil)
	require.NoError(t, err)
	require.Equal(t, f.config.Sources, c.Sources)
	require.Equal(t, f.config.Delivery, c.Delivery)
	return s
}

// play runs all cases, ends the scheduler, and returns each case's outcomes.
func (f sharedFile) play(s *side) (outcomes [][]string) {
	defer s.process.Kill()
	for i, c := range sourceCases {
		business, _ := f.outputs(i)
		s.write(business, c.records...)
	}
	for i, c := range sourceCases {
		business, deadLetters := f.outputs(i)
		if c.then != nil {
			c.then(s, business)
		}
		s.await(len(c.want), business, deadLetters)
	}
	// Read again, to see any record that came after the expected ones.
	for i := range sourceCases {
		business, deadLetters := f.outputs(i)
		var lines []string
		for _, r := range s.read(business, deadLetters) {
			lines = append(lines, strings.ReplaceAll(outcome(r), business, "@"))
		}
		slices.Sort(lines)
		outcomes = append(outcomes, lines)
	}
	return outcomes
}

// runTime matches what depends on when the test runs: a time, or the age of longAgo.
var runTime = regexp.MustCompile(`\b\d{12,13}\b|\d{4}-\d\d-\d\dT[\d:.]+Z`)

// outcome describes a delivery or a dead letter, with all its headers. Its due time is given as the wait since its base time.
func outcome(r *kgo.Record) string {
	words := []string{string(r.Key), r.Topic, fmt.Sprint("partition=", r.Partition), "value=" + string(r.Value)}
	times := map[string]int64{}
	for _, h := range r.Headers {
		words = append(words, h.Key+"="+runTime.ReplaceAllString(string(h.Value), "TIME"))
		times[h.Key], _ = strconv.ParseInt(path.Base(string(h.Value)), 10, 64) // delay-id ends in the source record's timestamp.
	}
	if due := times["delay-due"]; due > 0 && string(r.Value) != released {
		waited := due - cmp.Or(times["origin-time"], times["delay-id"])
		words = append(words, fmt.Sprint("waited=", time.Duration(waited)*time.Millisecond))
	}
	return strings.Join(words, " ")
}

// side is a scheduler and its broker.
type side struct {
	t       *testing.T
	process *testproc.Process
	broker  testkafka.Endpoint
	client  *kgo.Client
	file    string // the configuration for commands
	clock   *dev   // nil without a test clock
}

func newSide(t *testing.T, p *testproc.Process, broker testkafka.Endpoint, file string) *side {
	client := testkafka.Client(t, broker, kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return &side{t: t, process: p, broker: broker, client: client, file: file}
}

// write writes records in the notation of sourceCase.
func (s *side) write(business string, lines ...string) {
	var records []*kgo.Record
	for i, line := range lines {
		words := strings.Fields(strings.ReplaceAll(named(line, business), "=", " "))
		r := record(words[0], i%partitions, "payload", words[2:]...)
		r.Key = []byte(words[1])
		records = append(records, r)
	}
	s.produce(records...)
}

// produce writes one batch to each partition, so that no record is due before its replacement is written.
func (s *side) produce(records ...*kgo.Record) {
	result := kgo.AbortingFirstErrPromise(s.client)
	for _, r := range records {
		s.client.Produce(s.t.Context(), r, result.Promise())
	}
	require.NoError(s.t, s.client.Flush(s.t.Context()))
	require.NoError(s.t, result.Err())
}

// read returns the committed records of the topics.
func (s *side) read(topics ...string) (records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	ends, err := kadm.NewClient(s.client).ListCommittedOffsets(ctx, topics...)
	require.NoError(s.t, err)
	require.NoError(s.t, ends.Error())
	unread := ends.Offsets()
	unread.DeleteFunc(func(end kadm.Offset) bool { return end.At == 0 })
	c := testkafka.Client(s.t, s.broker, kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(poll))
	defer c.Close()
	for len(unread) > 0 {
		fetches := c.PollFetches(ctx)
		require.NoError(s.t, fetches.Err())
		for _, r := range fetches.Records() {
			unread.DeleteFunc(func(end kadm.Offset) bool {
				samePartition := end.Topic == r.Topic && end.Partition == r.Partition
				return samePartition && end.At <= r.Offset+1
			})
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	return records
}

// await waits until the topics together have n records.
func (s *side) await(n int, topics ...string) {
	require.Eventually(s.t, func() bool { return len(s.read(topics...)) >= n }, timeout, poll, "%d records in %s", n, topics)
}

// released is the value of a record whose due time is that of a command.
const released = "released"

// carryAndRelease writes a record that is past half of its topic's retention, waits for its copy, and makes that due.
func (s *side) carryAndRelease(business string) {
	source := business + "-delay"
	testkafka.SetTopicConfig(s.t, s.broker, source, "message.timestamp.type", "CreateTime")
	testkafka.SetTopicConfig(s.t, s.broker, source, "retention.ms", millis(time.Hour))
	r := record(source, 0, released, "target-topic", business, "delay-ms", millis(day))
	r.Key = []byte("a")
	r.Timestamp = time.Now().Add(-40 * time.Minute)
	s.produce(r)
	if s.clock != nil { // It has replaced the timestamp.
		s.clock.advance("40m")
	}
	s.await(2, source)
	c, err := config.Load(s.file, nil)
	require.NoError(s.t, err)
	copyIsCommitted := func() bool { return testkafka.Committed(s.t, s.broker, c.Group.ID, source)[0].Offset > 0 }
	require.Eventually(s.t, copyIsCommitted, timeout, poll)
	output, err := run(s.t, "pending", "release", source+"/0/1", "--yes", "-c", s.file)
	require.NoError(s.t, err, output)
}
