package cases

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

func TestHeadersAreLittleEndianOnlyIfConfigured(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("dotnet-delay", "delay", "retry", "a", "dlq")
	p := w.start("sources:\n  - {topics: [" + w.topic("dotnet-delay") + "], integers: little-endian}\n" +
		"  - {topics: [" + w.topic("delay") + "], integers: big-endian}\n  - {topics: [" + w.topic("retry") + "], retry: {}}")
	w.produce(
		w.record("dotnet-delay", "a", text("delay-ms", "\xf4\x01\x00\x00")), // 500 ms
		w.record("delay", "a", text("delay-ms", "\x00\x5c\x26\x05")),        // 24 hours
		w.record("retry", "a", text("retry-count", "\x01\x00\x00\x00")),
	)
	due := ms(w.arrived("dotnet-delay", 1, waitTimeout)[0]) + 500
	require.Equal(t, strconv.FormatInt(due, 10), header(w.arrived("a", 1, waitTimeout)[0], "delay-due"))
	letter := w.arrived("dlq", 1, waitTimeout)[0]
	require.Equal(t, "MALFORMED_HEADER", header(letter, "dlq-reason"))
	require.Contains(t, header(letter, "dlq-detail"), "retry-count looks byte-swapped: as little-endian it is 1")
	p.awaitPending(1, waitTimeout)
	require.EqualValues(t, 2, p.metric("delay_scheduler_swapped_integer_records_total"))
	require.Contains(t, p.logText(t), "set sources[].integers to little-endian")
}

func TestHealthDegradesIfBackdatedRetrySkipsBackoff(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("retry", 1, map[string]string{"message.timestamp.type": "CreateTime"})
	w.create("a", "dlq")
	p := w.start("sources:\n  - {topics: [" + w.topic("retry") + "], retry: {steps: [1s], jitter: 0}}")
	failed := time.Now().Truncate(time.Millisecond)
	dated := w.record("retry", "", text("original.topic", w.topic("a")), text("error.timestamp", failed.UTC().Format(time.RFC3339Nano)))
	dated.Timestamp = failed.Add(-time.Hour)
	w.produce(dated)
	require.Equal(t, strconv.FormatInt(failed.UnixMilli()+1000, 10), header(w.arrived("a", 1, waitTimeout)[0], "delay-due"))
	require.False(t, p.degraded("backoff_skipped"))

	undated := w.record("retry", "", text("__connect.errors.topic", w.topic("a")))
	undated.Timestamp = dated.Timestamp
	w.produce(undated)
	p.awaitDegraded("backoff_skipped", true)
	w.arrived("a", 2, waitTimeout)
}

func TestKafkaStreamsDeadLettersCanBeReplayed(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("clicks", "app-dlq")
	classes := []string{"java.lang.NullPointerException", "org.apache.kafka.common.errors.SerializationException"}
	for i, class := range classes {
		d.produce(d.record("app-dlq", "", text("__streams.errors.exception", class), text("__streams.errors.message", "no amount"),
			text("__streams.errors.stacktrace", class+": no amount\n\tat com.example.App.process(App.java:10)\n"),
			text("__streams.errors.topic", d.topic("clicks")), text("__streams.errors.partition", "0"), text("__streams.errors.offset", strconv.Itoa(i))))
	}
	d.filled(2)
	for _, how := range [][]string{{}, {"--scan"}} {
		var groups []deadletter.Group
		d.dlq(&groups, append([]string{"groups", d.topic("app-dlq")}, how...)...)
		require.Len(t, groups, 2)
		require.ElementsMatch(t, classes, []string{groups[0].Class, groups[1].Class})
	}
	d.dlq(new(deadletter.Replay), "replay", d.topic("app-dlq"), "--yes")
	for _, r := range d.arrived("clicks", 2, waitTimeout) {
		require.Empty(t, header(r, "__streams.errors.exception"))
		require.Equal(t, d.topic("clicks"), header(r, "original-topic"))
	}
}
