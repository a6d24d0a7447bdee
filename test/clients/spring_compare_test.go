//go:build clients

package clients

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// payments are written to every setup's topic, with 1000 cents each. "blip" fails once, and "flaky" three times.
var payments = []string{"first", "second", "blip", "flaky", "last"}

// springSetup is a listener of testdata/compare. By default, it must charge every payment once, with 1050 cents.
type springSetup struct {
	name       string
	cents      int
	skips      string   // a payment that the application itself drops
	before     []string // records before the payments, which are not charged
	retries    []string // records that are in the redelivery topic at the start, and are charged
	springFail string   // why the listener is wrong without the annotation, so that there is nothing to compare
}

const (
	seenOnce   = "the repeat is skipped as seen"
	rolledBack = "the records before the failed one are rolled back and committed"
)

var springSetups = []springSetup{
	{name: "plain", before: []string{"refused:1"}},
	{name: "ack-record"},
	{name: "ack-time"},
	{name: "concurrent"},
	{name: "latest", before: []string{"history:1"}, retries: []string{"waiting"}},
	{name: "rewind"},
	{name: "tail", before: []string{"history:1"}, retries: []string{"r1", "r2", "r3", "r4", "r5", "r6"}},
	{name: "interceptor", cents: 1150},
	{name: "interceptor-seen", springFail: seenOnce},
	{name: "filter", skips: "second"},
	{name: "filter-seen", springFail: seenOnce},
	{name: "advice", cents: 1150},
	{name: "error-handler", skips: "blip"},
	{name: "converter", before: []string{"malformed"}},
	{name: "post-processor", cents: 1150},
	{name: "headers"},
	{name: "reply"},
	{name: "tx"},
	{name: "observed"},
	{name: "observed-filter", skips: "second"},
	{name: "undecodable", before: []string{"malformed"}},
	{name: "topic-header"},
	{name: "topic-accessor"},
	{name: "batch"},
	{name: "batch-interceptor", cents: 1150},
	{name: "batch-filter", skips: "second", springFail: "the index is applied to the unfiltered batch"},
	{name: "batch-converter", before: []string{"malformed"}},
	{name: "batch-adapter"},
	{name: "batch-topics"},
	{name: "poll-result"},
	{name: "tx-batch", springFail: rolledBack},
	{name: "tx-advice", springFail: rolledBack},
	{name: "tx-inner", springFail: rolledBack},
	{name: "tx-wrapped", springFail: rolledBack},
	{name: "tx-no-bean", springFail: rolledBack},
	{name: "tx-kept"},
	{name: "tx-each"},
	{name: "tx-unnamed", springFail: "the batch is repeated with the changed payloads"},
	{name: "tx-seen", springFail: seenOnce},
}

var annotationLine = regexp.MustCompile(`(?m)^ *@ScheduledRetry.*\n`)

// comparedService is one run of testdata/compare. Its topics and groups all start with the prefix.
type comparedService struct {
	probe
	annotated bool
}

func TestSpringSetupsHaveSameEffectsWithAnnotation(t *testing.T) {
	broker := starterBroker(t)
	for _, starter := range []string{boot3, boot4} {
		t.Run(starter, func(t *testing.T) {
			without := runCompared(t, broker, starter, false)
			with := runCompared(t, broker, starter, true)
			for _, setup := range springSetups {
				t.Run(setup.name, func(t *testing.T) {
					require.Equal(t, with.want(setup), with.effects(setup), "with the annotation")
					if setup.springFail == "" {
						require.Equal(t, without.want(setup), without.effects(setup), "without the annotation")
					}
				})
			}
			t.Run("observations", func(t *testing.T) {
				require.Equal(t, []string{"failed 4", "succeeded 5"}, linesAfter("# observed-0 ", with.Process))
				for _, listener := range []string{"# observed-0 ", "# observed-filter-0 "} {
					require.Equal(t, linesAfter(listener, without.Process), linesAfter(listener, with.Process))
				}
				require.Equal(t, []string{"0"}, linesAfter("# active ", with.Process))
			})
			t.Run("counters", with.checkCounters)
			t.Run("log", with.checkLog)
			t.Run("named retry topic", func(t *testing.T) {
				require.Equal(t, []string{"flaky:1000"}, values(testkafka.ReadAll(t, broker, with.name("named-retry"), 1, patience)))
			})
		})
	}
}

// runCompared runs the service until every setup has finished its records, and stops it.
func runCompared(t *testing.T, broker *testkafka.Cluster, starter string, annotated bool) comparedService {
	s := comparedService{probe{broker: broker, prefix: fmt.Sprintf("%s-%d", starter, time.Now().UnixMilli())}, annotated}
	s.prepareSetups(t)
	listeners, err := os.ReadFile("testdata/compare/Listeners.java")
	require.NoError(t, err)
	if !annotated {
		listeners = annotationLine.ReplaceAll(listeners, nil)
	}
	program := buildBoot(t, starter, "compare.Service", write(t, t.TempDir(), "Listeners.java", string(listeners)),
		"testdata/compare/Service.java", "testdata/compare/Payment.java", "testdata/compare/Ledger.java")
	s.Process = program.run(t, "p="+s.prefix, "spring.kafka.bootstrap-servers="+broker.Addrs()[0],
		"spring.kafka.consumer.auto-offset-reset=earliest", "spring.kafka.consumer.value-deserializer=compare.Payment$Reader")
	s.awaitCommit(t, "latest", s.name("latest"), 1)
	testkafka.ProduceTo(t, broker, paymentRecords(s.name("latest"), payments)...)
	for _, setup := range springSetups {
		s.awaitCommit(t, setup.name, s.name(setup.name), int64(len(setup.before)+len(payments)))
	}
	// A missing effect is reported by its setup's subtest.
	for deadline := time.Now().Add(patience); !s.complete() && time.Now().Before(deadline); {
		<-time.After(100 * time.Millisecond)
	}
	_ = s.Stop(syscall.SIGTERM, patience) // A JVM exits with 143 after this signal.
	return s
}

func (s comparedService) prepareSetups(t *testing.T) {
	topics := []string{s.name("named-retry"), s.name("other"), s.name("replies"), s.redelivery("replies", "replies")}
	var records []*kgo.Record
	for _, setup := range springSetups {
		topic, redelivery := s.name(setup.name), s.redelivery(setup.name, setup.name)
		topics = append(topics, topic)
		if s.annotated {
			topics = append(topics, redelivery, topic+"-retry", topic+"-dlq")
			records = append(records, paymentRecords(redelivery, setup.retries)...)
		}
		records = append(records, s.texts(setup.name, setup.before...)...)
		if setup.name != "latest" {
			records = append(records, paymentRecords(topic, payments)...)
		}
	}
	for _, group := range []string{"topic-header", "topic-accessor", "batch-topics"} {
		topics = append(topics, s.redelivery("other", group))
	}
	admin := kadm.NewClient(testkafka.Client(t, s.broker))
	created, err := admin.CreateTopics(t.Context(), 1, 1, map[string]*string{"message.timestamp.type": new("LogAppendTime")}, topics...)
	require.NoError(t, err)
	require.NoError(t, created.Error())
	testkafka.ProduceTo(t, s.broker, records...)
	if !s.annotated {
		return
	}
	finished := s.redelivery("rewind", "rewind") // Its listener seeks to the beginning, which must not repeat this retry.
	testkafka.ProduceTo(t, s.broker, paymentRecords(finished, []string{"finished"})...)
	commit := kadm.OffsetsList{{Topic: finished, At: 1, LeaderEpoch: -1}}.Offsets()
	require.NoError(t, admin.CommitAllOffsets(t.Context(), s.name("rewind"), commit))
	start(t, "run", "-c", write(t, t.TempDir(), "scheduler.yaml", fmt.Sprintf(`
kafka: {brokers: [%s]}
group: {id: %s}
sources:
  - {business_topic: %[2]s-tail, topics: [%[2]s-named-retry], retry: {steps: [50ms, 50ms]}}
  - {topics: ["%[2]s-*-retry"], retry: {steps: [50ms, 50ms, 50ms, 50ms]}}
`, s.broker.Addrs()[0], s.prefix)))
}

func paymentRecords(topic string, ids []string) (records []*kgo.Record) {
	for _, id := range ids {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(id + ":1000")})
	}
	return records
}

func (s comparedService) want(setup springSetup) (entries []string) {
	ids := payments
	if s.annotated {
		ids = slices.Concat(ids, setup.retries)
	}
	for _, id := range ids {
		if id != setup.skips {
			entries = append(entries, fmt.Sprintf("%s %d", id, cmp.Or(setup.cents, 1050)))
		}
	}
	slices.Sort(entries)
	return entries
}

func (s comparedService) effects(setup springSetup) []string {
	return linesAfter("> "+setup.name+" ", s.Process)
}

func (s comparedService) complete() bool {
	return !slices.ContainsFunc(springSetups, func(setup springSetup) bool {
		compared := s.annotated || setup.springFail == ""
		return compared && len(s.effects(setup)) < len(s.want(setup))
	})
}

func (s comparedService) checkCounters(t *testing.T) {
	counters := func(setup string) []string { return linesAfter("# "+s.name(setup)+" ", s.Process) }
	require.Equal(t, []string{"DESERIALIZE_FAILED 0", "NON_RETRYABLE 1", "RECORD_TOO_LARGE 0", "TARGET_REFUSED 0", "retries 1"},
		counters("plain"))
	for _, setup := range []string{"converter", "batch-converter", "undecodable"} {
		require.Contains(t, counters(setup), "DESERIALIZE_FAILED 1", setup)
		require.Equal(t, []string{"malformed"}, values(testkafka.ReadAll(t, s.broker, s.name(setup+"-dlq"), 1, patience)))
	}
}

func (s comparedService) checkLog(t *testing.T) {
	output := s.Output()
	require.Contains(t, output, "java.lang.IllegalArgumentException\n\tat compare.Payment.withFee")
	require.NotContains(t, output, "card 4111")
	require.NotContains(t, output, "for a retry, RECEIVED_TOPIC")
}
