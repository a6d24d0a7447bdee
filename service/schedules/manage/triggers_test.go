package manage

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

func (f *fixture) triggers(name string) (reasons []string, searched string) {
	f.t.Helper()
	o, err := f.Overview(f.t.Context(), "", name)
	require.NoError(f.t, err)
	for _, run := range o.Triggers.Runs {
		reasons = append(reasons, run.Change.Reason)
	}
	return reasons, o.Triggers.Searched
}

func TestOverviewListsEachTriggerOnceAndTheNewestFirst(t *testing.T) {
	f := setUp(t, 1)
	f.produce(record("a", ""), record("b", ""))
	trigger := func(name, reason string) { f.must(Request{Action: Trigger, Name: name, Reason: reason}) }
	trigger("a", "first")
	trigger("b", "another schedule")
	original := testkafka.ReadExactly(t, f.broker, "orders-delay", 2)[0]
	carried := &kgo.Record{Topic: original.Topic, Key: original.Key, Headers: append(original.Headers, kgo.RecordHeader{Key: delay.HeaderDelayCarry})}
	f.produce(append(testkafka.Numbered("orders-delay", 0, 0, firstWindow), sourceRecord(0, "a", "1800000000000"), carried)...)
	trigger("a", "second")
	reasons, searched := f.triggers("a")
	require.Equal(t, []string{"second", "first"}, reasons)
	require.Contains(t, searched, "searched all that Kafka keeps of orders-delay/0, back to ")

	for i := range shownTriggers {
		trigger("a", strconv.Itoa(i))
	}
	reasons, searched = f.triggers("a")
	require.Equal(t, []string{"9", "8", "7", "6", "5", "4", "3", "2", "1", "0"}, reasons)
	require.Contains(t, searched, "these are the last 10")
}

func TestOverviewMasksTriggersAndOutlivesItsSource(t *testing.T) {
	f := setUp(t, 1, func(c *config.Config) { c.DeadLetters.Mask = []string{delay.HeaderDelayChange} })
	f.produce(record("a", ""))
	f.must(Request{Action: Trigger, Name: "a", Reason: "secret"})
	reasons, _ := f.triggers("a")
	require.Equal(t, []string{"***"}, reasons)

	_, err := testkafka.Admin(t, f.broker).DeleteTopic(t.Context(), "orders-delay")
	require.NoError(t, err)
	reasons, searched := f.triggers("a")
	require.Empty(t, reasons)
	require.Contains(t, searched, "orders-delay could not be searched")
}
