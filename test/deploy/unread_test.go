package deploy

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// writeUnreadRetry writes a retry for a group that does not exist. The metric delay_scheduler_redelivery_unread_records exists
// only while there is such a record.
func writeUnreadRetry(ctx context.Context, broker string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, &kgo.Record{Topic: "orders-billing-redelivery"}).FirstErr()
}
