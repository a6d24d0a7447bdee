package pending

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/pending/pendingtest"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

// fixture is a source with two partitions and no scheduler. Records go to partition 1 whatever their key.
type fixture struct {
	*Service

	t      *testing.T
	b      testkafka.Broker
	topic  string
	client *kgo.Client
}

func newFixture(t *testing.T, b testkafka.Broker, topicConfig map[string]string) *fixture {
	t.Helper()
	return newSourceFixture(t, b, topicConfig, "")
}

func newSourceFixture(t *testing.T, b testkafka.Broker, topicConfig map[string]string, setting string) *fixture {
	t.Helper()
	topic := testkafka.UniqueName(t) + "-delay"
	b.CreateTopic(topic, 2, topicConfig)
	cfg, err := config.Load(testcli.File(t, "c.yaml", fmt.Sprintf(
		"kafka: {brokers: [\"%s\"]}\ngroup: {id: %s}\nsources: [{topics: [%[2]s], max_delay: 2d, %s}]\n", strings.Join(b.Addrs(), `", "`), topic, setting)), nil)
	require.NoError(t, err)
	s, err := New(cfg, Options{})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return &fixture{s, t, b, topic, testkafka.Client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))}
}

// record builds a record. headers alternates names and values.
func (f *fixture) record(key, value string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: f.topic, Partition: 1, Key: []byte(key), Value: []byte(value)}
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	return r
}

// delayed builds a delayed record for the target orders. An empty name omits the delay-name header.
func (f *fixture) delayed(name, value string, after time.Duration, headers ...string) *kgo.Record {
	headers = append(headers, delay.HeaderTargetTopic, "orders", delay.HeaderDelayMS, strconv.FormatInt(after.Milliseconds(), 10))
	if name != "" {
		headers = append(headers, delay.HeaderDelayName, name)
	}
	return f.record("key-"+name, value, headers...)
}

func (f *fixture) cancelOf(name string) *kgo.Record {
	return f.record("key-"+name, "", delay.HeaderDelayCancel, name)
}

func (f *fixture) controlOf(offsets ...int64) *kgo.Record {
	out := (&delay.Control{Topic: f.topic, TopicID: f.id().String(), Partition: 1, Offsets: offsets}).Record()
	return f.record("", string(out.Value), delay.HeaderDelayControl, string(out.Headers[0].Value))
}

func (f *fixture) id() offset.TopicID {
	topics, _, err := f.sourceTopics(f.t.Context(), &Filter{})
	require.NoError(f.t, err)
	return topics[0].ID
}

func (f *fixture) produce(records ...*kgo.Record) {
	require.NoError(f.t, f.client.ProduceSync(f.t.Context(), records...).FirstErr())
}

func (f *fixture) at(o int64) delay.Position {
	return delay.Position{Topic: f.topic, Partition: 1, Offset: o}
}

func (f *fixture) tracker(nonce uint64) *offset.Tracker {
	return offset.New(offset.Options{TopicID: f.id(), Nonce: nonce, Fingerprint: f.sources.Of(f.topic).Fingerprint})
}

func (f *fixture) commit(tracker *offset.Tracker) {
	e := pendingtest.Encode(f.t, tracker)
	f.store(connection.Committed{Offset: e.Offset, Metadata: e.Metadata})
}

func (f *fixture) store(commit connection.Committed) {
	require.NoError(f.t, f.admin.Commit(f.t.Context(), f.config.Group.ID, map[string]map[int32]connection.Committed{f.topic: {1: commit}}))
}

func (f *fixture) show(o int64) *Detail {
	f.t.Helper()
	d, err := f.Show(f.t.Context(), f.at(o), nil)
	require.NoError(f.t, err)
	return d
}

// pending returns the values and due times of the pending records.
func (f *fixture) pending() map[string]time.Time {
	f.t.Helper()
	l, err := f.List(f.t.Context(), Query{}, nil)
	require.NoError(f.t, err)
	all := map[string]time.Time{}
	for _, r := range l.Records {
		all[f.show(r.Position.Offset).Content.Value.Text] = r.Due
	}
	require.Len(f.t, all, len(l.Records), "a value is pending twice")
	return all
}

func (f *fixture) plan(c Change) *Plan {
	f.t.Helper()
	plan, err := f.Plan(f.t.Context(), c, nil)
	require.NoError(f.t, err)
	return plan
}

func (f *fixture) apply(plan *Plan) (results []Result, sum Summary) {
	f.t.Helper()
	sum, err := f.Apply(f.t.Context(), plan, func(r Result) { results = append(results, r) }, nil)
	require.NoError(f.t, err)
	require.Zero(f.t, sum.Untouched)
	return results, sum
}

func (f *fixture) outcomes(c Change) map[int64]Outcome {
	f.t.Helper()
	results, _ := f.apply(f.plan(c))
	all := map[int64]Outcome{}
	for _, r := range results {
		all[r.Position.Offset] = r.Outcome
	}
	return all
}

// racingWriter simulates a race: just before each of its first writes, it produces another record.
type racingWriter struct {
	writer

	f      *fixture
	rivals []*kgo.Record
}

func (w *racingWriter) write(ctx context.Context, partition int32, records []delay.Outgoing) []produce.Written {
	if len(w.rivals) > 0 {
		w.f.produce(w.rivals[0])
		w.rivals = w.rivals[1:]
	}
	return w.writer.write(ctx, partition, records)
}

func (f *fixture) race(rivals ...*kgo.Record) {
	connect := f.newWriter
	f.newWriter = func(ctx context.Context, topic string) (writer, error) {
		w, err := connect(ctx, topic)
		return &racingWriter{w, f, rivals}, err
	}
}

func byName(name string) Filter { return Filter{Name: []byte(name)} }
