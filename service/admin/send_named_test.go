package admin

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending"
)

// namedSource is a topic with four partitions that is no configured source by default. Its records have the name n.
type namedSource struct {
	*testkafka.FakeCluster

	t        *testing.T
	sources  string // YAML
	warnings []string
}

// homeOfK is the murmur2 partition of the key k.
var homeOfK = delay.KeyHash([]byte("k")) % 4

func newNamedSource(t *testing.T) *namedSource {
	t.Parallel()
	return &namedSource{FakeCluster: testkafka.Fake(t, kfake.SeedTopics(4, "timers")), t: t}
}

func (*namedSource) record(partition int32, key string) *kgo.Record {
	return &kgo.Record{Topic: "timers", Partition: partition, Key: []byte(key), Headers: []kgo.RecordHeader{{Key: delay.HeaderDelayName, Value: []byte("n")}}}
}

// send writes a record with the key k, and returns the partitions of the result.
func (s *namedSource) send(header string, how Routing) (partitions []int32, _ error) {
	c, err := config.Load(testcli.File(s.t, "c.yaml", "kafka: {brokers: [\""+s.Addrs()[0]+"\"]}\n"+s.sources), nil)
	require.NoError(s.t, err)
	s.warnings = nil
	r, err := SendRouted(s.t.Context(), c, SendOptions{
		Topic: "timers", Count: 1, Record: delay.Outgoing{Key: []byte("k"), Headers: []delay.Header{{Key: []byte(header), Value: []byte("n")}}},
		Warn: func(text string) { s.warnings = append(s.warnings, text) },
	}, how)
	for _, sent := range r.Records {
		partitions = append(partitions, sent.Partition)
	}
	return partitions, err
}

func (s *namedSource) requireSent(header string, how Routing, warning string, want ...int32) {
	s.t.Helper()
	got, err := s.send(header, how)
	require.NoError(s.t, err)
	require.ElementsMatch(s.t, want, got)
	if warning == "" {
		require.Empty(s.t, s.warnings)
		return
	}
	require.Len(s.t, s.warnings, 1)
	require.Contains(s.t, s.warnings[0], warning)
}

func TestSendCancelReachesRecordInAnyPartition(t *testing.T) {
	s := newNamedSource(t)
	a, b := (homeOfK+1)%4, (homeOfK+2)%4
	s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetFetch}, Err: kerr.GroupAuthorizationFailed, Count: -1})
	testkafka.ProduceTo(t, s, s.record(a, "k"), s.record(b, "k"))
	s.requireSent(delay.HeaderDelayCancel, Routing{}, "", a, b)
	s.requireSent(delay.HeaderDelayCancel, Routing{}, `no record with this key and the name "n" is pending`, homeOfK)

	testkafka.ProduceTo(t, s, s.record(a, "k"), s.record(homeOfK, "k"))
	s.requireSent(delay.HeaderDelayName, Routing{}, "", homeOfK)
	s.requireSent(delay.HeaderDelayCancel, Routing{}, "", homeOfK)
}

func TestSendRefusesToCancelRecordOfOtherKey(t *testing.T) {
	s := newNamedSource(t)
	s.sources = "sources: [{topics: [timers], names: partition}]"
	elsewhere := (homeOfK + 1) % 4
	testkafka.ProduceTo(t, s, s.record(elsewhere, "k"), s.record(elsewhere, "replaces k"), s.record(homeOfK, "other"))
	written, err := s.send(delay.HeaderDelayCancel, Routing{})
	require.ErrorContains(t, err, "which has another key")
	require.Empty(t, written)
	s.requireSent(delay.HeaderDelayCancel, Routing{Force: true}, "", homeOfK)

	testkafka.ProduceTo(t, s, s.record(homeOfK, "other"))
	s.requireSent(delay.HeaderDelayName, Routing{}, "same name but another key", homeOfK)
}

func TestKeyScopedCancelIsSentToPartitionHoldingThatRecordKey(t *testing.T) {
	s := newNamedSource(t)
	elsewhere := (homeOfK + 1) % 4
	testkafka.ProduceTo(t, s, s.record(elsewhere, "k"), s.record(elsewhere, "beside k"))
	testkafka.ProduceTo(t, s, s.record(homeOfK, "other"))
	s.requireSent(delay.HeaderDelayCancel, Routing{}, "", elsewhere)
	s.requireSent(delay.HeaderDelayCancel, Routing{}, "no record with this key", homeOfK)
}

func TestSendCancelFailsWithoutReadAccess(t *testing.T) {
	s := newNamedSource(t)
	crc32 := delay.CRC32.Place("", nil).Partition([]byte("k"), 4)
	require.NotEqual(t, homeOfK, crc32)
	testkafka.ProduceTo(t, s, s.record(crc32, "k"))
	s.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.TopicAuthorizationFailed, Count: -1})

	written, err := s.send(delay.HeaderDelayCancel, Routing{})
	require.ErrorContains(t, err, "--partitioner")
	require.Equal(t, []int32{homeOfK}, written)
	s.requireSent(delay.HeaderDelayName, Routing{}, "--partitioner", homeOfK)
	s.requireSent(delay.HeaderDelayCancel, Routing{Partitioner: "crc32"}, "", crc32)
}

func TestCancelIsUncertainIfOpenTransactionHidesRecords(t *testing.T) {
	hidden := &pending.Holders{Hidden: delay.Position{Topic: "timers", Partition: 2, Offset: 7}}
	r, err := chooseRoute(hidden, 1, delay.Effect{Kind: delay.Cancels, Name: []byte("n")}, false)
	require.NoError(t, err)
	require.ErrorContains(t, r.doubt, "an open transaction hides the records from timers/2/7 on")
}
