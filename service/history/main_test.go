package history

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingtest"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

// fixture is a source with two partitions, a dead-letter topic with one, and no scheduler. Records go to partition 1 of the source.
type fixture struct {
	t          *testing.T
	b          testkafka.Broker
	client     *kgo.Client
	config     *config.Config
	topic, dlq string
	id         offset.TopicID
	lookups    Lookups
}

func newFixture(t *testing.T) *fixture { return newSourceFixture(t, "") }

func newRetryFixture(t *testing.T) *fixture { return newSourceFixture(t, "retry: {}") }

func newSourceFixture(t *testing.T, setting string) *fixture {
	t.Helper()
	b := testkafka.Fake(t)
	f := &fixture{t: t, b: b, client: testkafka.Client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner())), topic: "shop-delay", dlq: "shop-dlq"}
	b.CreateTopic(f.topic, 2, nil)
	b.CreateTopic(f.dlq, 1, nil)
	topics, err := kadm.NewClient(f.client).ListTopics(t.Context(), f.topic)
	require.NoError(t, err)
	f.id = offset.TopicID(topics[f.topic].ID)
	f.config, err = config.Load(testcli.File(t, "c.yaml", fmt.Sprintf(
		"kafka: {brokers: [%q]}\nsources: [{topics: [%s], max_delay: 2d, dead_letter_topic: %s, %s}]\n", b.Addrs()[0], f.topic, f.dlq, setting)), nil)
	require.NoError(t, err)
	return f
}

// service returns a service with the configuration as it is now.
func (f *fixture) service() *pending.Service {
	s, err := pending.New(f.config, pending.Options{})
	require.NoError(f.t, err)
	f.t.Cleanup(s.Close)
	return s
}

func (f *fixture) show(o int64) *pending.Detail {
	d, err := f.service().Show(f.t.Context(), f.at(o), nil)
	require.NoError(f.t, err)
	return d
}

func (f *fixture) tracker(nonce uint64) *offset.Tracker {
	sources, err := setup.NewSources(f.config)
	require.NoError(f.t, err)
	return offset.New(offset.Options{TopicID: f.id, Nonce: nonce, Fingerprint: sources.Of(f.topic).Fingerprint})
}

func (f *fixture) commit(tracker *offset.Tracker) {
	e := pendingtest.Encode(f.t, tracker)
	commits := kadm.Offsets{}
	commits.Add(kadm.Offset{Topic: f.topic, Partition: 1, At: e.Offset, Metadata: e.Metadata, LeaderEpoch: -1})
	require.NoError(f.t, kadm.NewClient(f.client).CommitAllOffsets(f.t.Context(), f.config.Group.ID, commits))
}

func (f *fixture) carry(records ...*kgo.Record) {
	for _, r := range records {
		f.produce(pendingtest.CopyOf(r, f.id))
	}
}

func byName(name string) pending.Filter { return pending.Filter{Name: []byte(name)} }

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
	out := (&delay.Control{Topic: f.topic, TopicID: f.id.String(), Partition: 1, Offsets: offsets}).Record()
	return f.record("", string(out.Value), delay.HeaderDelayControl, string(out.Headers[0].Value))
}

func (f *fixture) produce(records ...*kgo.Record) {
	require.NoError(f.t, f.client.ProduceSync(f.t.Context(), records...).FirstErr())
}

func (f *fixture) at(o int64) delay.Position {
	return delay.Position{Topic: f.topic, Partition: 1, Offset: o}
}

func (f *fixture) deleteBefore(at int64) {
	before := kadm.Offsets{}
	before.Add(kadm.Offset{Topic: f.topic, Partition: 1, At: at})
	deleted, err := testkafka.Admin(f.t, f.b).DeleteRecords(f.t.Context(), before)
	require.NoError(f.t, err)
	require.NoError(f.t, deleted.Error())
}

// retry returns a retry of the key k that is due in an hour. headers has names and values, separated by spaces.
func (f *fixture) retry(headers string) *kgo.Record {
	return f.record("k", "v", strings.Fields("original-topic orders delay-ms 3600000 "+headers)...)
}
