package cases

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// consume runs a plain Kafka consumer until the test ends, and produces the failed records that the handler returns.
func (w *testEnv) consume(handle func(r *kgo.Record) (failed *kgo.Record), suffixes ...string) {
	w.t.Helper()
	var topics []string
	for _, s := range suffixes {
		topics = append(topics, w.topic(s))
	}
	client := testkafka.Client(w.t, w.broker, kgo.ConsumeTopics(topics...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ProducerLinger(0),
		kgo.FetchIsolationLevel(kgo.ReadCommitted())) // otherwise it would see the aborted records of a killed replay
	ctx, done := w.t.Context(), make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			for _, r := range client.PollFetches(ctx).Records() {
				if failed := handle(r); failed != nil {
					client.Produce(ctx, failed, nil) // a lost record fails the test's final count
				}
			}
		}
	}()
	w.t.Cleanup(func() { <-done })
}

// requireCount checks that a topic has exactly n records. It reads the end offsets, so it does not depend on timing.
func (w *testEnv) requireCount(suffix string, n int) {
	w.t.Helper()
	ends, err := testkafka.Admin(w.t, w.broker).ListEndOffsets(w.t.Context(), w.topic(suffix))
	require.NoError(w.t, err)
	end, ok := ends.Lookup(w.topic(suffix), 0)
	require.True(w.t, ok)
	require.NoError(w.t, end.Err)
	require.EqualValues(w.t, n, end.Offset, "records in %s", suffix)
}

// failed copies a record for another topic, as a consumer does after a failure. pairs are the names and values of
// headers to replace.
func failed(r *kgo.Record, to string, pairs ...string) *kgo.Record {
	out := &kgo.Record{Topic: to, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		if i := slices.Index(pairs, h.Key); i < 0 || i%2 != 0 {
			out.Headers = append(out.Headers, h)
		}
	}
	for i := 0; i < len(pairs); i += 2 {
		out.Headers = append(out.Headers, text(pairs[i], pairs[i+1]))
	}
	return out
}

// attempt returns a record's retry number, or 0 for the first delivery.
func attempt(r *kgo.Record) int {
	n, _ := strconv.Atoi(header(r, "retry-attempt")) // a missing header gives 0
	return n
}

// stages are how long a payment waits before its first, second and third retry.
var stages = []int64{300, 600, 900}

// ladder is one way to configure the retry stages, with the topic to which a consumer writes its nth failure.
type ladder struct {
	sources string
	topics  []string
	rung    func(n int) string
}

func steps(w *testEnv) ladder {
	return ladder{
		sources: fmt.Sprintf("sources:\n  - topics: [%q]\n    retry: {steps: [300ms, 600ms, 900ms], jitter: 0}", w.topic("pay-retry")),
		topics:  []string{"pay-retry"},
		rung:    func(int) string { return "pay-retry" },
	}
}

func ladderTopics(w *testEnv) ladder {
	l := ladder{sources: "sources:"}
	for _, ms := range stages {
		name := fmt.Sprintf("pay.retry.%dms", ms)
		l.topics = append(l.topics, name)
		l.sources += fmt.Sprintf("\n  - topics: [%q]\n    delay: %dms\n    retry: {max_attempts: %d}", w.topic(name), ms, len(stages))
	}
	l.rung = func(n int) string { return l.topics[min(n, len(stages))-1] }
	return l
}

func TestRetriesUseEachDelayStepThenDeadLetter(t *testing.T) {
	for name, made := range map[string]func(*testEnv) ladder{"steps on one topic": steps, "a topic for each stage": ladderTopics} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			l := made(w)
			w.create(append(l.topics, "pay", "pay-dlq", "pay-billing-redelivery", "pay-receipts-redelivery")...)
			w.start(l.sources)
			w.consume(billing(w, l), "pay", "pay-billing-redelivery")
			var payments []*kgo.Record
			for _, key := range []string{"fine", "refused", "flaky", "down"} {
				payments = append(payments, &kgo.Record{Topic: w.topic("pay"), Key: []byte(key), Value: []byte("12.50"), Headers: []kgo.RecordHeader{text("trace", "t")}})
			}
			w.produce(payments...)
			checkDead(t, w, w.arrived("pay-dlq", 2, waitTimeout))
			checkClimb(t, w.arrived("pay-billing-redelivery", 5, waitTimeout))
			for topic, n := range map[string]int{"pay": 4, "pay-dlq": 2, "pay-billing-redelivery": 5, "pay-receipts-redelivery": 0} {
				w.requireCount(topic, n) // so the other groups see no copy
			}
		})
	}
}

// billing succeeds at once, at the second retry, or never, as the payment's key says.
func billing(w *testEnv, l ladder) func(*kgo.Record) *kgo.Record {
	return func(r *kgo.Record) *kgo.Record {
		n, key := attempt(r)+1, string(r.Key)
		about := []string{"last-error-class", "Timeout", "last-error-msg", "failure " + strconv.Itoa(n), "target-group", "billing"}
		if n == 1 {
			about = append(about, "original-topic", r.Topic, "original-partition", "0", "original-offset", strconv.FormatInt(r.Offset, 10))
		}
		switch {
		case key == "fine", key == "flaky" && n == 3:
			return nil
		case key == "refused":
			return failed(r, w.topic("pay-dlq"), append(about, "dlq-reason", "NON_RETRYABLE")...)
		}
		return failed(r, w.topic(l.rung(n)), append(about, "retry-count", strconv.Itoa(n), "previous-topic", r.Topic)...)
	}
}

// checkClimb checks the redelivered records: the key flaky twice, and the key down three times.
func checkClimb(t *testing.T, back []*kgo.Record) {
	t.Helper()
	seen := map[string]int{}
	for _, r := range back {
		key := string(r.Key)
		seen[key]++
		require.Equal(t, seen[key], attempt(r), key)
		id := header(r, "delay-id")
		asked, due := number(t, id[strings.LastIndexByte(id, '/')+1:]), number(t, header(r, "delay-due"))
		require.Equal(t, stages[seen[key]-1], due-asked, "%s waits for retry %d", key, seen[key])
		require.GreaterOrEqual(t, ms(r), due, "early")
		require.Equal(t, "12.50", string(r.Value))
		requireOnce(t, r)
	}
	require.Equal(t, map[string]int{"flaky": 2, "down": 3}, seen)
}

// checkDead checks the dead letters: one written by the consumer, and one by the scheduler.
func checkDead(t *testing.T, w *testEnv, dead []*kgo.Record) {
	t.Helper()
	require.Equal(t, []string{"refused", "down"}, []string{string(dead[0].Key), string(dead[1].Key)})
	require.Equal(t, "NON_RETRYABLE", header(dead[0], "dlq-reason"))
	r := dead[1]
	for name, want := range map[string]string{
		"dlq-reason": "MAX_RETRY_EXCEEDED", "dlq-detail": "attempt 4 is above max_attempts 3", "retry-count": "4", "trace": "t",
		"last-error-class": "Timeout", "last-error-msg": "failure 4", "target-group": "billing",
		"original-topic": w.topic("pay"), "original-partition": "0", "original-offset": "3", "previous-topic": w.topic("pay-billing-redelivery"),
	} {
		require.Contains(t, header(r, name), want, name)
	}
	require.Equal(t, "12.50", string(r.Value))
	requireOnce(t, r)
}

// requireOnce checks that no header name occurs twice.
func requireOnce(t *testing.T, r *kgo.Record) {
	t.Helper()
	var names []string
	for _, h := range r.Headers {
		require.NotContains(t, names, h.Key)
		names = append(names, h.Key)
	}
}

// atOnce is a retry policy with almost no backoff.
const atOnce = "initial: 1ms, max_interval: 1ms, jitter: 0"

func TestF11RecordDoesNotGrowWithEachRetry(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	limit := testkafka.LogAppendTime()
	limit["max.message.bytes"] = "1048576"
	for _, s := range []string{"a", "a-retry", "a-dlq"} {
		w.createWith(s, 1, limit)
	}
	w.start(fmt.Sprintf("sources:\n  - topics: [%q]\n    retry: {max_attempts: 50, %s}", w.topic("a-retry"), atOnce))
	w.consume(func(r *kgo.Record) *kgo.Record {
		n := attempt(r)
		if n == 30 {
			return nil
		}
		out := failed(r, w.topic("a-retry")) // keep all received headers, and append the consumer's own
		out.Headers = append(out.Headers, text("delay-ms", "3600000"), text("delay-ms", "1"), text("retry-count", strconv.Itoa(n+1)),
			text("last-error-msg", strings.Repeat("m", 8<<10)), text("error-stack", strings.Repeat("s", 8<<10)))
		return out
	}, "a")
	w.produce(&kgo.Record{Topic: w.topic("a"), Value: bytes.Repeat([]byte("9"), 900_000)})
	passes := w.arrived("a", 31, waitTimeout)
	size := func(r *kgo.Record) (n int) {
		for _, h := range r.Headers {
			n += len(h.Key) + len(h.Value)
		}
		return n
	}
	require.Less(t, size(passes[1]), (1+8+2)<<10, "the caps of message and stack, and 2 KiB")
	require.InDelta(t, size(passes[1]), size(passes[30]), 16, "some numbers have more digits")
	requireOnce(t, passes[30])
	require.Equal(t, "30", header(passes[30], "retry-count"))
	w.requireCount("a-dlq", 0)
}

func TestF45OnlyAttemptsAboveMaxAttemptsAreDeadLettered(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("a", "a-retry", "a-dlq", "zero", "zero-retry", "zero-dlq")
	w.start(fmt.Sprintf("sources:\n  - topics: [%q]\n    retry: {max_attempts: 0}\n  - topics: [%q]\n    retry: {max_attempts: 200, %s}",
		w.topic("zero-retry"), w.topic("a-retry"), atOnce))
	counted := func(count string) *kgo.Record { return w.record("a-retry", "", text("retry-count", count)) }
	records := []*kgo.Record{w.record("a-retry", "", text("last-error-class", "no count")), counted("0")}
	want := []int{1, 1}
	for n := 1; n <= 200; n++ {
		records, want = append(records, counted(strconv.Itoa(n))), append(want, n)
	}
	records = append(records, counted("201"), counted("x"), counted("\x80"), w.record("zero-retry", "", text("retry-count", "1")))
	w.produce(records...)
	var got []int
	for _, r := range w.arrived("a", len(want), waitTimeout) {
		got = append(got, attempt(r))
	}
	require.Equal(t, want, got)
	dead := w.arrived("a-dlq", 3, waitTimeout)
	for i, detail := range []string{"attempt 201 is above max_attempts 200", `retry-count "x"`, "retry-count 0x80"} {
		require.Contains(t, header(dead[i], "dlq-detail"), detail)
	}
	require.Equal(t, "MAX_RETRY_EXCEEDED", header(w.arrived("zero-dlq", 1, waitTimeout)[0], "dlq-reason"))
	w.requireCount("a", len(want))
	w.requireCount("zero", 0)
}

func TestF45MaxAttemptsAppliesIfConsumerCopiesHeaders(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("a", "a-retry", "a-dlq")
	config := fmt.Sprintf("sources:\n  - topics: [%q]\n    retry: {max_attempts: 200, %s}", w.topic("a-retry"), atOnce)
	p := w.start(config)
	half, restarted := make(chan struct{}, 1), make(chan struct{})
	w.consume(func(r *kgo.Record) *kgo.Record {
		if attempt(r) == 150 {
			half <- struct{}{}
			select {
			case <-restarted:
			case <-t.Context().Done():
			}
		}
		return failed(r, w.topic("a-retry"))
	}, "a")
	w.produce(w.record("a-retry", "", text("retry-count", "120")))
	select {
	case <-half:
	case <-time.After(waitTimeout):
		require.Fail(t, "the record did not come to its 150th retry")
	}
	p.stop()
	w.start(config)
	close(restarted)
	dead := w.arrived("a-dlq", 1, waitTimeout)
	require.Contains(t, header(dead[0], "dlq-detail"), "attempt 201 is above max_attempts 200")
	for i, r := range w.arrived("a", 81, waitTimeout) {
		require.Equal(t, 120+i, attempt(r), "no retry is left out, and none comes twice")
	}
	w.requireCount("a", 81)
	w.requireCount("a-dlq", 1)
}

func TestF45ExhaustedRetriesWaitForDLQ(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("a", "a-retry")
	p := w.start()
	w.produce(w.record("a-retry", "", text("retry-count", "6")), w.record("a-retry", "", text("retry-count", "5"), text("delay-ms", "100")))
	require.Equal(t, 5, attempt(w.arrived("a", 1, waitTimeout)[0]))
	require.Eventually(t, func() bool { return p.degraded("dead_letter_topic") }, waitTimeout, 20*time.Millisecond)
	p.awaitPending(1, waitTimeout)
	w.create("a-dlq")
	require.Equal(t, "MAX_RETRY_EXCEEDED", header(w.arrived("a-dlq", 1, waitTimeout)[0], "dlq-reason"))
	p.awaitPending(0, waitTimeout)
	require.Eventually(t, func() bool { return !p.degraded("dead_letter_topic") }, waitTimeout, 20*time.Millisecond)
	w.requireCount("a", 1)
	w.requireCount("a-dlq", 1)
}

func TestRecordWithInvalidRetryHeadersIsDeadLettered(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	large := testkafka.LogAppendTime()
	large["max.message.bytes"] = "3000000"
	w.createWith("a-retry", 1, large)
	w.create("a", "a-dlq", "a-billing-redelivery")
	w.start("forward:\n  give_up_after: 10s")
	soon := text("delay-ms", "200")
	bad := []struct {
		name    string
		headers []kgo.RecordHeader
		reason  string
		detail  string
	}{
		{"text", []kgo.RecordHeader{text("retry-count", "three")}, "MALFORMED_HEADER", `retry-count "three"`},
		{"negative", []kgo.RecordHeader{text("retry-count", "-1")}, "MALFORMED_HEADER", `retry-count "-1"`},
		{"negative binary", []kgo.RecordHeader{text("retry-count", "\xff\xff\xff\xff")}, "MALFORMED_HEADER", "retry-count -1 is negative"},
		{"huge", []kgo.RecordHeader{text("retry-count", "99999999999999999999")}, "MAX_RETRY_EXCEEDED", "above max_attempts 5"},
		{"last one counts", []kgo.RecordHeader{text("retry-count", "1"), text("retry-count", "x")}, "MALFORMED_HEADER", `retry-count "x"`},
		{"seconds", []kgo.RecordHeader{text("next-retry-time", "1790000000")}, "MALFORMED_HEADER", "next-retry-time 1790000000 is below 10^12"},
		{"group", []kgo.RecordHeader{text("target-group", "billing team")}, "MALFORMED_HEADER", `target-group "billing team" cannot be part of a topic name`},
		{"no header", nil, "MALFORMED_HEADER", "accept_bare"},
		{"no such topic", []kgo.RecordHeader{text("target-group", "nobody"), soon}, "UNKNOWN_TOPIC", w.topic("a-nobody-redelivery")},
	}
	good := map[string][]kgo.RecordHeader{
		"binary":       {text("retry-count", "\x00\x00\x00\x00\x00\x00\x00\x03"), soon},
		"repeated":     {text("retry-count", "x"), text("retry-count", "3"), soon},
		"no original-": {text("retry-count", "3"), soon},
		"stack":        {text("retry-count", "3"), text("error-stack", strings.Repeat("at line\n", 1<<17)), soon},
	}
	client := testkafka.Client(t, w.broker, kgo.ProducerBatchMaxBytes(2_000_000))
	send := func(name string, headers []kgo.RecordHeader) {
		r := w.record("a-retry", "", headers...)
		r.Key = []byte(name)
		client.Produce(t.Context(), r, nil) // a lost record fails the count below
	}
	for _, b := range bad {
		send(b.name, b.headers)
	}
	for name, headers := range good {
		send(name, headers)
	}
	send("billing", []kgo.RecordHeader{text("target-group", "billing"), soon})
	require.NoError(t, client.Flush(t.Context()))

	dead := w.arrived("a-dlq", len(bad), waitTimeout)
	for i, r := range dead {
		require.Equal(t, bad[i].name, string(r.Key))
		require.Equal(t, bad[i].reason, header(r, "dlq-reason"), bad[i].name)
		require.Contains(t, header(r, "dlq-detail"), bad[i].detail)
	}
	givenUp := ms(dead[len(dead)-1])
	back := w.arrived("a", len(good), waitTimeout)
	for _, r := range back {
		require.Equal(t, 3, attempt(r), string(r.Key))
		require.LessOrEqual(t, len(header(r, "error-stack")), 8<<10)
	}
	for _, r := range append(back, w.arrived("a-billing-redelivery", 1, waitTimeout)...) {
		require.Less(t, ms(r), givenUp, "%s waited for the group that has no topic", r.Key)
	}
	w.requireCount("a", len(good))
	w.requireCount("a-dlq", len(bad))
}
