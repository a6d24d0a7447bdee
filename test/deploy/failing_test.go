package deploy

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// sendToMissingTarget schedules a record that cannot be delivered. The metrics delay_scheduler_target_failing and
// delay_scheduler_source_awaiting_target exist only while there is such a record.
func sendToMissingTarget(ctx context.Context, broker string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		return err
	}
	defer client.Close()
	// The embedded broker creates any missing topic, unless its name collides with another's.
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "no.target"); err != nil {
		return err
	}
	return client.ProduceSync(ctx, &kgo.Record{Topic: "orders-delay", Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("no_target")}, {Key: "delay-ms", Value: []byte("0")},
	}}).FirstErr()
}
