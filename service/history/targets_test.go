package history

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/pending"
)

const targetPartitions = 3

var keyPartition = delay.KeyHash([]byte("k")) % targetPartitions

func newTargetFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.b.CreateTopic("orders", targetPartitions, nil)
	return f
}

// forwarded returns a source record as its target gets it.
func (f *fixture) forwarded(source *kgo.Record, partition int32) *kgo.Record {
	r := f.record("k", "only in the target", delay.HeaderDelayID, f.byID(source).Filter.ID.String())
	r.Topic = "orders"
	r.Partition = partition
	return r
}

// fillTarget appends n foreign records of 1 kB to each partition.
func (f *fixture) fillTarget(n int, age time.Duration) {
	var records []*kgo.Record
	for i := range int32(n * targetPartitions) {
		records = append(records, &kgo.Record{Topic: "orders", Partition: i % targetPartitions, Value: make([]byte, 1000), Timestamp: time.Now().Add(-age)})
	}
	f.produce(records...)
}

// expireBeforeOlder deletes a recent record of the target, and leaves one with an older timestamp.
func (f *fixture) expireBeforeOlder() {
	f.fillTarget(1, 0)
	f.fillTarget(1, time.Hour)
	testkafka.DeleteRecords(f.t, f.b, "orders", 1)
}

func TestHistorySaysWhatTheTargetProves(t *testing.T) {
	for name, c := range map[string]struct {
		prepare      func(f *fixture, sent *kgo.Record)
		kind         string
		verification Verification
		says         string
	}{
		"dropped or skipped": {func(*fixture, *kgo.Record) {}, "unknown", Missed, "not found in orders"},
		"skipped, in a long topic whose older records have expired": {func(f *fixture, _ *kgo.Record) {
			f.fillTarget(1000, time.Hour)
			testkafka.DeleteRecords(f.t, f.b, "orders", 10)
			testkafka.SetTopicConfig(f.t, f.b, "orders", "message.timestamp.type", "LogAppendTime")
		}, "unknown", Missed, "not found in orders"},
		"expired before a record with an older event time": {func(f *fixture, _ *kgo.Record) {
			f.expireBeforeOlder()
		}, "unknown", NotVerified, "Kafka has deleted orders/0 below 1"},
		"aborted": {func(f *fixture, sent *kgo.Record) {
			w := testkafka.NewTxnWriter(f.t, f.b, "orders")
			w.Begin()
			require.NoError(f.t, w.Client.ProduceSync(f.t.Context(), sent).FirstErr())
			w.End(kgo.TryAbort)
		}, "unknown", Missed, "not found in orders"},
		"on time, in a long topic": {func(f *fixture, sent *kgo.Record) {
			f.fillTarget(1500, time.Hour)
			f.produce(sent)
			f.fillTarget(1500, 0)
		}, "sent", Found, ""},
		"late, by another partitioner": {func(f *fixture, sent *kgo.Record) {
			f.fillTarget(300, time.Minute)
			sent.Partition = (keyPartition + 1) % targetPartitions
			f.produce(sent)
		}, "sent", Found, ""},
		"with the source's timestamp": {func(f *fixture, sent *kgo.Record) {
			sent.Timestamp = time.Now().Add(-20 * time.Minute)
			f.produce(sent)
			f.fillTarget(100, 19*time.Minute)
		}, "sent", Found, ""},
		"too long": {func(f *fixture, _ *kgo.Record) { f.fillTarget(1000, 0) }, "sent", NotVerified, "limit of 1 MiB"},
		"missing":  {func(f *fixture, _ *kgo.Record) { f.b.DeleteTopic("orders") }, "sent", NotVerified, "orders does not exist"},
		"compacted": {func(f *fixture, _ *kgo.Record) {
			testkafka.SetTopicConfig(f.t, f.b, "orders", "cleanup.policy", "compact")
		}, "sent", NotVerified, "orders is compacted"},
		"expired": {func(f *fixture, _ *kgo.Record) {
			f.fillTarget(2, 0)
			testkafka.DeleteRecords(f.t, f.b, "orders", 1)
		}, "unknown", NotVerified, "Kafka has deleted orders/0 below 1"},
		"expired, with the broker's timestamps": {func(f *fixture, _ *kgo.Record) {
			testkafka.SetTopicConfig(f.t, f.b, "orders", "message.timestamp.type", "LogAppendTime")
			f.fillTarget(2, 0)
			testkafka.DeleteRecords(f.t, f.b, "orders", 1)
		}, "sent", NotVerified, "Kafka has deleted orders/0 below 1"},
		"forbidden": {func(f *fixture, sent *kgo.Record) {
			f.produce(sent)
			f.b.(*testkafka.FakeCluster).Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "orders", Err: kerr.TopicAuthorizationFailed, Count: -1})
		}, "sent", NotVerified, "grant Read"},
		"behind an open transaction": {func(f *fixture, _ *kgo.Record) {
			w := testkafka.NewTxnWriter(f.t, f.b, "orders")
			w.Begin()
			w.Write(1)
		}, "sent", NotVerified, "open transaction"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newTargetFixture(t)
			source := spaced(f.timer("", 15*time.Minute))[0]
			f.produce(source)
			f.completeBelow(1)
			sent := f.forwarded(source, keyPartition)
			c.prepare(f, sent)

			h := f.expect(Query{targetBytes: 1 << 20}, "scheduled "+c.kind, "")

			e := h.Events[1]
			require.Equal(t, c.verification, e.Verification, e.Detail)
			for _, text := range []string{e.Detail, h.Summary} {
				require.Contains(t, text, c.says)
				require.Equal(t, c.verification == NotVerified, strings.Contains(text, "not verified"), text)
			}
			if c.verification == Found {
				require.Equal(t, delay.Position{Topic: "orders", Partition: sent.Partition, Offset: sent.Offset}, e.FoundAt)
				require.Equal(t, sent.Timestamp.UnixMilli(), e.FoundTimestamp.UnixMilli())
			}
		})
	}
}

// The other partitions are too long to be searched within the limit.
func TestHistoryFirstTriesThePartitionOfEachPartitioner(t *testing.T) {
	const partitions = 50
	for _, by := range []delay.Partitioner{delay.Murmur2, delay.CRC32, delay.FNV1a} {
		f := newFixture(t)
		f.b.CreateTopic("orders", partitions, nil)
		source := spaced(f.timer("", 15*time.Minute))[0]
		f.produce(source)
		f.completeBelow(1)
		sent := f.forwarded(source, by.Place("", nil).Partition([]byte("k"), partitions))
		require.Positive(t, sent.Partition)
		f.produce(sent)
		for range 4 {
			f.produce(&kgo.Record{Topic: "orders", Value: make([]byte, 10<<10)})
		}

		h := f.expect(Query{targetBytes: 20 << 10}, "scheduled sent", "")

		require.Equal(t, Found, h.Events[1].Verification, h.Events[1].Detail)
	}
}

func TestHistoryFindsCopyAndRecordThatIsRefusedToday(t *testing.T) {
	f := newTargetFixture(t)
	records := spaced(f.timer("", 72*time.Hour), f.timer("", 0))
	f.produce(records...)
	f.carry(records[1])
	f.produce(f.forwarded(records[0], 0), f.forwarded(records[1], 1))
	f.completeBelow(3)

	text, err := json.Marshal(f.expect(Query{}, "scheduled sent scheduled carried sent", ""))
	require.NoError(t, err)
	require.NotContains(t, string(text), "only in the target")
}

func TestTargetSettlesCancelsWithProducerTimestamps(t *testing.T) {
	f := newTargetFixture(t)
	f.fillTarget(1, time.Hour)
	records := spaced(f.timer("close", 5*time.Minute), f.timer("close", 5*time.Minute), f.record("k", "", delay.HeaderDelayCancel, "close"))
	f.produce(records...)
	f.completeBelow(3)
	require.Equal(t, "cancelled", f.expect(Query{}, "scheduled replaced scheduled cancelled", "").Summary)

	f.produce(f.forwarded(records[1], 0))
	f.expect(Query{}, "scheduled replaced scheduled cancel sent", "")

	testkafka.SetTopicConfig(t, f.b, "orders", "cleanup.policy", "compact")
	h := f.expect(Query{}, "scheduled unknown scheduled cancel sent", "")
	require.Contains(t, h.Summary, "1 earlier not verified (orders is compacted)")
}

func TestMissSettlesOnlyTimelyCancel(t *testing.T) {
	for name, c := range map[string]struct {
		name              string
		after             time.Duration
		kind, afterExpiry string
	}{
		"timely":          {"close", 5 * time.Minute, "cancelled", "^cancelled$"},
		"late":            {"close", 0, "unknown", "^unknown, not verified"},
		"timely, no name": {"", 5 * time.Minute, "cancelled", "^unknown, not verified"},
		"late, no name":   {"", 0, "unknown", "^unknown, not verified"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newTargetFixture(t)
			f.produce(spaced(f.timer(c.name, c.after), f.controlOf(0))...)
			f.completeBelow(2)
			f.fillTarget(1, time.Hour)
			h := f.expect(Query{}, "scheduled "+c.kind, "")
			require.Equal(t, c.kind, h.Summary)
			require.Equal(t, c.kind == "cancelled", strings.Contains(h.Events[1].Detail, "this rests on the search"), h.Events[1].Detail)
			f.expireBeforeOlder()
			testkafka.DeleteRecords(t, f.b, "orders", 2)
			h, err := Read(t.Context(), f.service(), Query{Filter: pending.Filter{Key: []byte("k")}}, f.lookups, nil)
			require.NoError(t, err)
			require.Regexp(t, c.afterExpiry, h.Summary)
		})
	}
}

func TestMissInTargetWithoutOlderRecordProvesNoCancel(t *testing.T) {
	for name, prepare := range map[string]func(*fixture){
		"empty":         func(*fixture) {},
		"newer records": func(f *fixture) { f.fillTarget(1, 0) },
		"older records that may be new, with their source's timestamps": func(f *fixture) {
			f.config.Forward.Timestamp = "source"
			f.fillTarget(1, time.Hour)
		},
	} {
		for _, timer := range []string{"", "close"} {
			t.Run(name+"/"+timer, func(t *testing.T) {
				t.Parallel()
				f := newTargetFixture(t)
				f.produce(spaced(f.timer(timer, 5*time.Minute), f.controlOf(0))...)
				f.completeBelow(2)
				prepare(f)
				require.Equal(t, "unknown", f.expect(Query{}, "scheduled unknown", "").Summary)
			})
		}
	}
}

func TestCancelOfHeldRecordDoesNotProveThatItWasNeverSent(t *testing.T) {
	f := newTargetFixture(t)
	f.produce(spaced(f.timer("", 0), f.controlOf(0))...)
	tracker := f.tracker(1)
	tracker.SetHold(&offset.Hold{Below: 1, Due: time.Now().UnixMilli()})
	f.commit(tracker)

	h := f.expect(Query{}, "scheduled unknown", "")

	require.Contains(t, h.Events[1].Detail, "it may have been delivered before")
}

func TestTimelyCancelOfUnnamedRecordNeedsCommitAndMiss(t *testing.T) {
	f := newTargetFixture(t)
	f.fillTarget(1, time.Hour)
	records := spaced(f.timer("", 5*time.Minute), f.controlOf(0))
	f.produce(records...)
	f.completeBelow(0)
	f.expect(Query{}, "scheduled unknown", "") // A scheduler may still send it.

	f.completeBelow(2)
	f.expect(Query{}, "scheduled cancelled", "")

	testkafka.SetTopicConfig(t, f.b, "orders", "cleanup.policy", "compact")
	f.expect(Query{}, "scheduled unknown", "")

	f.produce(f.forwarded(records[0], 0))
	f.expect(Query{}, "scheduled sent", "")
}

func TestHistoryTellsWhichHeldAndDroppedRecordsWereSent(t *testing.T) {
	f := newTargetFixture(t)
	records := spaced(f.timer("", 0), f.timer("", 0))
	f.produce(records...)
	f.produce(f.forwarded(records[0], 0))
	hold := &offset.Hold{Below: 2, Due: time.Now().UnixMilli()}
	tracker := f.tracker(1)
	tracker.SetHold(hold)
	f.commit(tracker)
	h := f.expect(Query{}, "scheduled sent scheduled waiting waiting", "")
	require.Contains(t, h.Events[4].Detail, "not found in orders")

	tracker.SetHold(hold.Decide(hold.Due))
	f.commit(tracker)
	h = f.expect(Query{}, "scheduled sent scheduled dropped", "")
	require.Contains(t, h.Events[3].Detail, "it may have been sent before")
}

func TestHistoryHidesMaskedHeaders(t *testing.T) {
	for name, value := range map[string]string{
		"last-error-msg": "secret", "last-error-class": "secret", "target-group": "secret", "delay-name": "secret",
		"delay-change": `{"action":"cancel","by":"secret","reason":"secret","at":"2026-01-01T00:00:00Z"}`,
	} {
		t.Run(name, func(t *testing.T) {
			f := newRetryFixture(t)
			letter := f.record("k", "v", name, value)
			letter.Topic = f.dlq
			letter.Partition = 0
			cancel := f.record("k", "", delay.HeaderDelayCancel, "other", name, value)
			f.produce(f.timer("", time.Hour, name, value), cancel, letter)
			shown := func() string {
				h, err := Read(t.Context(), f.service(), Query{Filter: pending.Filter{Key: []byte("k")}}, f.lookups, nil)
				require.NoError(t, err)
				text, err := json.Marshal([]any{h, f.show(0)})
				require.NoError(t, err)
				return string(text)
			}
			require.Contains(t, shown(), "secret")
			f.config.DeadLetters.Mask = []string{name}
			require.NotContains(t, shown(), "secret")
		})
	}
}

func TestErrorsOfHistoryAndRetriesHideMaskedAvroFields(t *testing.T) {
	f := newRetryFixture(t)
	registry := testregistry.Start(t)
	id := registry.Add(t, "payment", sr.Schema{Schema: `{"type":"record","name":"P","fields":[{"name":"holder","type":"string"}]}`})
	f.config.SchemaRegistry.URL = registry.URL
	f.config.DeadLetters.Mask = []string{"holder"}
	const message = "Jane Doe may not pay John Roe"
	retry := f.timer("", time.Hour, "last-error-msg", message)
	letter := f.record("", "", "last-error-msg", message, "dlq-reason", "NON_RETRYABLE")
	letter.Topic = f.dlq
	letter.Partition = 0
	key := testregistry.Frame(id, []byte("\x10Jane Doe"))
	for _, r := range []*kgo.Record{retry, letter} {
		r.Key = key
		r.Value = testregistry.Frame(id, []byte("\x10John Roe"))
	}
	f.produce(retry, letter)

	h, err := Read(t.Context(), f.service(), Query{Filter: pending.Filter{Key: key}}, f.lookups, nil)
	require.NoError(t, err)
	l, err := f.service().List(t.Context(), pending.Query{LastErrors: true}, nil)
	require.NoError(t, err)

	shown := map[string]string{"page": f.show(0).LastError, "list": l.Records[0].LastError}
	for _, e := range h.Events {
		if e.Kind != EventWaiting {
			shown[string(e.Kind)] = e.Detail
		}
	}
	require.Len(t, shown, 4)
	for _, text := range shown {
		require.Contains(t, text, "***hidden*** may not pay ***hidden***", shown)
	}
}

func TestLateCancelSaysThatACrashMayHaveSentTheRecord(t *testing.T) {
	f := newTargetFixture(t)
	f.produce(spaced(f.timer("", 0), f.controlOf(0))...)
	tracker := f.tracker(1)
	tracker.AddReceipt(offset.NewReceipt(1, []offset.Outcome{offset.Cancelled}))
	tracker.Advance(2)
	f.commit(tracker)
	f.fillTarget(1, time.Hour)
	require.NotContains(t, f.expect(Query{}, "scheduled cancelled", "").Events[1].Detail, crashCaveat)

	f.expireBeforeOlder()
	h := f.expect(Query{}, "scheduled cancelled", "")
	require.Contains(t, h.Events[1].Detail, crashCaveat)
	require.Equal(t, "cancelled, not verified ("+crashCaveat+")", h.Summary)
}
