package testkafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
)

// clientTimeout is the timeout of a client operation on a busy machine.
const clientTimeout = 2 * time.Minute

// Client returns a franz-go client that is closed with the test. It refreshes metadata and retries much sooner
// than by default. It does not compress, so records keep the size that the test gave them. On a secured Cluster it
// connects as a super user to the internal listener.
func Client(t testing.TB, e Endpoint, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	own := []kgo.Opt{
		kgo.SeedBrokers(e.Addrs()...),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.AlwaysRetryEOF(), // While a node is killed, its proxy still accepts connections and then closes them.
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	}
	if c, ok := e.(interface{ clientOpts() []kgo.Opt }); ok {
		own = append(own, c.clientOpts()...)
	}
	client, err := kgo.NewClient(append(own, opts...)...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// Admin returns an admin client that is closed with the test.
func Admin(t testing.TB, e Endpoint) *kadm.Client {
	t.Helper()
	return kadm.NewClient(Client(t, e))
}

// Produce sends the records to the partitions of their keys, waits for every
// acknowledgement, and returns them with partition and offset set. A record without a
// timestamp gets the time of sending.
func Produce(t testing.TB, e Endpoint, records ...*kgo.Record) []*kgo.Record {
	t.Helper()
	return produce(t, e, records)
}

// ProduceTo sends each record to the partition in its Partition field.
func ProduceTo(t testing.TB, e Endpoint, records ...*kgo.Record) []*kgo.Record {
	t.Helper()
	return produce(t, e, records, kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

func produce(t testing.TB, e Endpoint, records []*kgo.Record, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	for _, r := range records {
		require.Less(t, r.Timestamp.Year(), 2262, "the client cannot encode this timestamp: use ProduceWithTimestamp")
	}
	client := Client(t, e, opts...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	require.NoError(t, client.ProduceSync(ctx, records...).FirstErr())
	return records
}

// ReadAll reads the topic from its start until it has n records or the time is up. It returns them sorted by
// partition and offset, and does not fail if there are too few. On a topic with LogAppendTime their timestamps are
// the broker's (Attrs.TimestampType is 1).
func ReadAll(t testing.TB, e Endpoint, topic string, n int, within time.Duration, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	return ReadOn(t, e, topic, n, within, 0, opts...)
}

// ReadOn is like ReadAll, but after n records it keeps reading for the duration `quiet`, to catch any surplus record.
func ReadOn(t testing.TB, e Endpoint, topic string, n int, within, quiet time.Duration, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	client := Client(t, e, append([]kgo.Opt{
		kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
	}, opts...)...)
	defer client.Close()
	var records []*kgo.Record
	read := func(n int, within time.Duration) {
		ctx, cancel := context.WithTimeout(context.Background(), within)
		defer cancel()
		for len(records) < n && ctx.Err() == nil {
			fetches := client.PollFetches(ctx)
			fetches.EachError(func(topic string, partition int32, err error) {
				if ctx.Err() == nil {
					t.Logf("read %s/%d: %v", topic, partition, err)
				}
			})
			records = append(records, fetches.Records()...)
		}
	}
	read(n, within)
	if quiet > 0 && len(records) == n {
		read(n+1, quiet)
	}
	slices.SortFunc(records, func(x, y *kgo.Record) int {
		return cmp.Or(cmp.Compare(x.Partition, y.Partition), cmp.Compare(x.Offset, y.Offset))
	})
	return records
}

// LogAppendTime returns the configs of a topic with broker timestamps. The embedded broker accepts them but keeps
// the producer's timestamps.
func LogAppendTime() map[string]string {
	return map[string]string{"message.timestamp.type": "LogAppendTime"}
}

// SetTopicConfig changes one setting of a topic, and waits until a broker reports the new value.
func SetTopicConfig(t testing.TB, e Endpoint, topic, key, value string) {
	t.Helper()
	altered, err := Admin(t, e).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	require.NoError(t, err)
	require.NoError(t, altered[0].Err)
	AwaitTopicConfig(t, e, topic, key, value)
}

// AwaitTopicConfig waits until a broker reports a topic's setting. The controller acknowledges a change before the
// brokers have it.
func AwaitTopicConfig(t testing.TB, e Endpoint, topic, key, want string) {
	t.Helper()
	admin := Admin(t, e)
	require.Eventually(t, func() bool {
		all, _ := admin.DescribeTopicConfigs(t.Context(), topic) // An error is retried at the next poll.
		described, _ := all.On(topic, nil)
		return slices.ContainsFunc(described.Configs, func(c kadm.Config) bool { return c.Key == key && c.MaybeValue() == want })
	}, clientTimeout, pollInterval, "%s of %s is not %s", key, topic, want)
}

// Commit is a committed offset.
type Commit struct {
	Offset   int64
	Metadata string
}

// Committed returns the group's committed offsets in the topic, by partition. It leaves out partitions without a
// commit.
func Committed(t testing.TB, e Endpoint, group, topic string) map[int32]Commit {
	t.Helper()
	client := Client(t, e)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	// Without RequireStable, a newly elected coordinator may return offsets that lack the last commits.
	offsets, err := kadm.NewClient(client).FetchOffsets(kadm.RequireStable(ctx), group)
	for errors.Is(cmp.Or(err, offsets.Error()), kerr.UnstableOffsetCommit) && wait.Sleep(ctx, 10*time.Millisecond) {
		offsets, err = kadm.NewClient(client).FetchOffsets(kadm.RequireStable(ctx), group) // Retry until the open transaction ends.
	}
	if errors.Is(err, kerr.GroupIDNotFound) { // The embedded broker returns this for a group without commits.
		return map[int32]Commit{}
	}
	require.NoError(t, err)
	require.NoError(t, offsets.Error())
	commits := make(map[int32]Commit)
	for partition, offset := range offsets[topic] {
		if offset.At >= 0 {
			commits[partition] = Commit{Offset: offset.At, Metadata: offset.Metadata}
		}
	}
	return commits
}

// maxName limits a generated name, so that it stays below Kafka's 249 characters with a suffix such as -delay.
const maxName = 120

var illegal = regexp.MustCompile(`[^a-z0-9]+`)

// UniqueName returns a unique topic or group name, derived from the test's name.
func UniqueName(t testing.TB) string {
	t.Helper()
	name := strings.Trim(illegal.ReplaceAllString(strings.ToLower(t.Name()), "-"), "-")
	var random [4]byte
	_, _ = rand.Read(random[:]) // crypto/rand never fails.
	return name[:min(len(name), maxName)] + "-" + hex.EncodeToString(random[:])
}
