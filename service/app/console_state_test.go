package app

import (
	"html"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func (r *running) awaitPage(route string, want ...string) {
	r.t.Helper()
	for _, text := range want {
		require.Eventually(r.t, func() bool {
			_, page := ask(r.t, http.DefaultClient, "http://"+r.Address()+"/ui/"+route, "")
			return strings.Contains(html.UnescapeString(page), text)
		}, waitLimit, 50*time.Millisecond, text)
	}
}

func TestConsoleShowsPartitionOwnersThenKafkaOutage(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits for a rebalance and for the probe")
	}
	b := testkafka.Fake(t)
	for _, topic := range []string{"a-delay", "a", "a-dlq"} {
		b.CreateTopic(topic, 2, nil)
	}
	for partition := range int32(2) {
		testkafka.ProduceTo(t, b, &kgo.Record{Topic: "a-delay", Partition: partition, Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("a")}, {Key: "delay-ms", Value: []byte("1800000")},
		}})
	}
	first, second := testConfig(t, b.Addrs()...), testConfig(t, b.Addrs()...)
	second.Group.ID, second.Group.InstanceID = first.Group.ID, "two"
	one, two := run(t, first), run(t, second)
	for _, r := range []*running{one, two} {
		t.Cleanup(func() { r.hush(); r.stop(); _ = r.ended() })
	}

	one.awaitPage("", "In 2 partitions", "<p>2 records", "dead-letters?topic=a-dlq", "Offsets as of")
	one.awaitPage("?member=two", "In 1 partition", "<p>1 record on two")
	one.awaitPage("cluster", `<td data-label="Owner">two</td>`, `one</a> <span class="badge info">served this page`, "checked by one at")

	b.Close()
	one.awaitPage("", ">Kafka does not answer</h1>")
	two.awaitPage("cluster", "The group cannot be read from Kafka")
}
