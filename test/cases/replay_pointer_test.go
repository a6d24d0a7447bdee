package cases

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/retry"
	"delay-scheduler/service/deadletter"
)

const (
	largeValue = 60_000
	smallLimit = 20_000
	largeLimit = 1_000_000
)

// noise returns text that compression hardly shrinks.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return []byte(base64.StdEncoding.EncodeToString(b)[:n])
}

func sizeLimit(n int) map[string]string { return map[string]string{"max.message.bytes": fmt.Sprint(n)} }

func (w *testEnv) setSizeLimit(topic string, n int) {
	w.t.Helper()
	admin := testkafka.Admin(w.t, w.broker)
	_, err := admin.AlterTopicConfigs(w.t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new(fmt.Sprint(n))}}, topic)
	require.NoError(w.t, err)
	require.Eventually(w.t, func() bool {
		found, err := admin.DescribeTopicConfigs(w.t.Context(), topic)
		return err == nil && slices.ContainsFunc(found[0].Configs, func(c kadm.Config) bool {
			return c.Key == "max.message.bytes" && c.MaybeValue() == fmt.Sprint(n)
		})
	}, waitTimeout, 20*time.Millisecond)
}

// notes returns the notes of the open dead letters, by key.
func (d *dlqCLI) notes() map[string]string {
	d.t.Helper()
	open, err := d.store.List(d.t.Context(), deadletter.Filter{States: []deadletter.State{deadletter.Open}}, deadletter.Order{})
	require.NoError(d.t, err)
	notes := map[string]string{}
	for _, i := range open.Incidents {
		notes[string(i.Key)] = i.Note
	}
	return notes
}

// pointerTo returns what a library writes to pay-dlq if the group billing fails on a record that is too large.
func (d *dlqCLI) pointerTo(r *kgo.Record, business string, more ...kgo.RecordHeader) *kgo.Record {
	rec := delay.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		rec.Headers = append(rec.Headers, delay.Header{Key: []byte(h.Key), Value: h.Value})
	}
	failure := delay.Failure{Class: "Timeout", At: time.Now().UnixMilli(), Group: "billing", Topic: d.topic(business)}
	out := failure.Pointer(&rec, d.topic("pay-dlq"), delay.ReasonRecordTooLarge)
	pointer := &kgo.Record{Topic: out.Topic, Key: out.Key}
	for _, h := range out.Headers {
		if !slices.ContainsFunc(more, func(m kgo.RecordHeader) bool { return m.Key == string(h.Key) }) {
			pointer.Headers = append(pointer.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
	}
	pointer.Headers = append(pointer.Headers, more...)
	return pointer
}

func (d *dlqCLI) keyed(suffix, key string, value []byte, headers ...kgo.RecordHeader) *kgo.Record {
	return d.produce(&kgo.Record{Topic: d.topic(suffix), Key: []byte(key), Value: value, Headers: headers})[0]
}

func TestConsumersDeadLetterWithoutPayloadIsReplayedFromItsRecord(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	var fixed atomic.Bool
	handled := make(chan delay.Record, 1)
	d.consumeWithRetries(retry.ConsumerOptions{}, func(_ context.Context, rec *delay.Record) error {
		if !fixed.Load() {
			return errors.New("the ledger is down")
		}
		handled <- delay.Pack(rec, nil, nil).Record()
		return nil
	})
	redelivery := delay.RedeliveryTopic(d.name, "g"+d.name[len(d.name)-8:])
	for _, topic := range []string{d.topic("retry"), d.topic("dlq"), redelivery} {
		d.setSizeLimit(topic, smallLimit)
	}
	signature := noise(300)
	sent := &kgo.Record{Topic: d.name, Key: noise(2000), Value: noise(largeValue), Headers: []kgo.RecordHeader{{Key: "signature", Value: signature}}}
	d.produce(sent)
	require.Nil(t, d.arrived("dlq", 1, waitTimeout)[0].Value)
	d.filled(1)
	fixed.Store(true)

	var done deadletter.Replay
	require.Equal(t, 1, d.ask(&done, "replay", d.topic("dlq"), "--yes"))
	require.Contains(t, d.notes()[""], "scheduler topics create")

	d.setSizeLimit(redelivery, largeLimit)
	require.Zero(t, d.ask(&done, "replay", d.topic("dlq"), "--yes"))
	got := <-handled
	require.Equal(t, sent.Key, got.Key)
	require.Equal(t, sent.Value, got.Value)
	require.Equal(t, signature, delay.Find(got.Headers, "signature"))
	require.Equal(t, d.topic("dlq")+"/0/0", string(delay.Find(got.Headers, "replayed-from")))
	require.Nil(t, delay.Find(got.Headers, "dlq-pointer"))
	require.Len(t, d.committedRecords(strings.TrimPrefix(redelivery, d.name+"-"), 1), 1)
}

// The same records fail for two business topics. Only one has a dead-letter topic that is too small.
func TestSchedulersDeadLetterWithoutPayloadIsReplayedLikeAWholeOne(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	value := noise(largeValue)
	signature := kgo.RecordHeader{Key: "signature", Value: noise(300)}
	for business, limit := range map[string]int{"pay": smallLimit, "buy": largeLimit} {
		d.create(business+"-delay", business+"-retry", business+"-billing-redelivery")
		d.createWith(business, 1, sizeLimit(smallLimit))
		d.createWith(business+"-dlq", 1, sizeLimit(limit))
	}
	p := d.start()
	for _, business := range []string{"pay", "buy"} {
		origin := text("original-topic", d.topic(business))
		d.keyed(business+"-delay", "timer", value, signature, text("target-topic", d.topic(business)), text("delay-ms", "1"), text("delay-name", "close"))
		d.keyed(business+"-delay", "heir", value, signature, text("target-topic", d.topic(business+"-billing-redelivery")), text("delay-ms", "soon"), origin)
		d.keyed(business+"-retry", "retry", value, signature, origin, text("target-group", "billing"), text("retry-count", "99"))
	}
	d.filled(6)
	p.stop()
	for _, letter := range d.arrived("pay-dlq", 3, waitTimeout) {
		require.Nil(t, letter.Value)
	}

	outcome := func(business string) (lines []string) {
		var plan deadletter.Plan
		d.ask(&plan, "replay", d.topic(business+"-dlq"), "--dry-run")
		var done deadletter.Replay
		d.ask(&done, "replay", d.topic(business+"-dlq"), "--yes")
		require.EqualValues(t, 2, done.Sent, business)
		lines = append(lines, fmt.Sprint(plan.Total, plan.Targets))
		for _, r := range []*kgo.Record{d.committedRecords(business+"-delay", 3)[2], d.committedRecords(business+"-billing-redelivery", 1)[0]} {
			require.True(t, bytes.Equal(value, r.Value))
			for _, h := range r.Headers {
				if slices.Contains([]string{"replay-time", "deliver-at", "replayed-from"}, h.Key) {
					h.Value = nil
				}
				lines = append(lines, fmt.Sprintf("%s %s=%s", r.Key, h.Key, h.Value))
			}
		}
		for i := range lines {
			lines[i] = strings.ReplaceAll(lines[i], d.topic(business), "orders")
		}
		return lines
	}
	require.Equal(t, outcome("buy"), outcome("pay"))
}

func TestDeadLetterWithoutPayloadIsEditedUnderItsMask(t *testing.T) {
	t.Parallel()
	const token, card = "an-operators-token-of-some-length", "4242424242424242"
	d := newDLQCLI(t, "allow_edits: true", "mask: [card]")
	for _, suffix := range []string{"pay", "salaries", "pay-dlq", "pay-billing-redelivery"} {
		d.createWith(suffix, 1, map[string]string{"message.timestamp.type": "CreateTime"})
	}
	d.produce(
		d.pointerTo(d.keyed("pay", "k", []byte(`{"card":"`+card+`","total":-12}`)), "pay"),
		d.pointerTo(d.keyed("salaries", "k", []byte(`{"salary":90000}`)), "salaries"),
	)
	service := d.read("--set", "http.token="+token)
	d.await(2)

	form := service.call(token, "/ui/dead-letters-edit?at="+d.topic("pay-dlq")+"/0/0", "")
	require.Contains(t, form, "-12")
	require.NotContains(t, form, card)
	const edit = `{"by": "ann", "filter": {"positions": ["%s/0/%d"]}, "edit": {"value": "{\"card\":\"***\",\"total\":12}"}}`
	service.call(token, "/v1/dead-letters/replays", fmt.Sprintf(edit, d.topic("pay-dlq"), 0))
	require.JSONEq(t, `{"card":"`+card+`","total":12}`, string(d.committedRecords("pay-billing-redelivery", 1)[0].Value))

	api := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: service.listen})
	refusal := callThrough(api, "/v1/dead-letters/plan", fmt.Sprintf(edit, d.topic("pay-dlq"), 1), "Authorization", "Bearer "+token)
	require.Contains(t, refusal, "does not have its dead letters in")
	require.NotContains(t, refusal, "90000")
}

func (w *testEnv) committedRecords(suffix string, n int) []*kgo.Record {
	return testkafka.ReadOn(w.t, w.broker, w.topic(suffix), n, waitTimeout, 50*time.Millisecond, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func TestReplayFollowsAPointerOnlyToItsOwnRecord(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t, "allow_edits: true")
	producersTime := map[string]string{"message.timestamp.type": "CreateTime"}
	for _, suffix := range []string{"pay", "pay-billing-redelivery", "pay-eu-billing-redelivery", "salaries"} {
		d.createWith(suffix, 1, producersTime)
	}
	d.create("pay-dlq", "pay-delay", "salaries-delay", "thief-billing-redelivery", "salaries-billing-redelivery")
	order := []byte(`{"customer":"c9"}`)
	secret := []byte(`{"salary":90000}`)
	home := text("original-topic", d.topic("pay"))

	// The topic is recreated, and gets a record with the same position, key and size.
	old := d.produce(&kgo.Record{Topic: d.topic("pay"), Key: []byte("recreated"), Value: order, Timestamp: time.Now().Add(-time.Hour)})[0]
	d.broker.DeleteTopic(d.topic("pay"))
	d.createWith("pay", 1, producersTime)
	d.keyed("pay", "recreated", order)

	deleted := d.keyed("pay-delay", "deleted", order)
	var starts kadm.Offsets
	starts.AddOffset(deleted.Topic, 0, deleted.Offset+1, -1)
	_, err := testkafka.Admin(t, d.broker).DeleteRecords(t.Context(), starts)
	require.NoError(t, err)

	changed := func(key string, change func(*kgo.Record)) *kgo.Record {
		r := *d.keyed("pay", key, order)
		change(&r)
		return d.pointerTo(&r, "pay")
	}
	var crowd []kgo.RecordHeader
	for range 100 {
		crowd = append(crowd, text("h", strings.Repeat("x", 40)))
	}
	twice := d.pointerTo(d.keyed("pay", "twice", order), "pay")
	d.produce(
		twice, &kgo.Record{Topic: twice.Topic, Key: twice.Key, Headers: twice.Headers},
		d.pointerTo(d.keyed("pay-billing-redelivery", "retried", order, home, text("target-group", "billing")), "pay"),
		d.pointerTo(d.keyed("pay-billing-redelivery", "put off", order, text("delay-id", d.topic("pay-delay")+"/0/9/1")), "pay"),
		d.pointerTo(old, "pay"), d.pointerTo(deleted, "pay", home),
		changed("key", func(r *kgo.Record) { r.Key = []byte("other key") }),
		changed("size", func(r *kgo.Record) { r.Value = []byte("1") }),
		changed("offset", func(r *kgo.Record) { r.Offset = 1000 }),
		changed("partition", func(r *kgo.Record) { r.Partition = 7 }),
		changed("missing", func(r *kgo.Record) { r.Topic = d.topic("pay-retry") }),
		d.pointerTo(d.keyed("pay", "crowded", order, append([]kgo.RecordHeader{home}, crowd...)...), "pay"),
		d.pointerTo(d.keyed("pay", "diverted", order), "pay", text("original-topic", d.topic("thief")), text("previous-topic", d.topic("thief"))),
		d.pointerTo(d.keyed("salaries", "unrelated", secret), "salaries", home),
		d.pointerTo(d.keyed("salaries-delay", "unrelated source", secret), "salaries", home),
		d.pointerTo(d.keyed("pay-eu-billing-redelivery", "ambiguous", secret, text("target-group", "billing")), "pay-eu", home, text("target-group", "eu-billing")),
	)
	d.filled(16)

	require.Regexp(t, "without payload.*: 16, such as", d.paymentWarnings())
	require.Zero(t, d.planPayments("--field", "salary=90000").Total)
	require.EqualValues(t, 6, d.planPayments("--field", "customer=c9").Total)
	const edit = `while read -r r; do case $r in *salary*) exit 1;; esac; echo '{"edit":{"value_json":{"customer":"c8"}}}'; done`
	done := d.replayPayments("--precheck", edit)
	require.Equal(t, []int64{4, 1, 12}, []int64{done.Sent, done.Merged, done.Skipped}, d.notes())
	var got []string
	for _, r := range d.committedRecords("pay-billing-redelivery", 5)[2:] {
		got = append(got, string(r.Key)+" "+string(r.Value))
	}
	require.Equal(t, []string{`twice {"customer":"c8"}`, `retried {"customer":"c8"}`, `put off {"customer":"c8"}`}, got)
	notes := d.notes()
	for key, want := range map[string]string{
		"recreated": "another record", "other key": "another record", "size": "another record", "ambiguous": "another record",
		"deleted": "retention", "offset": "no such position", "partition": "no such position", "missing": "deleted or recreated",
		"crowded": "no room for the consumer group", "diverted": "belongs in " + d.topic("pay-billing-redelivery"),
		"unrelated": "does not have its dead letters in", "unrelated source": "does not have its dead letters in",
	} {
		require.Contains(t, notes[key], want, key)
	}
}
