package devbroker

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// keepRecords turns off kfake's default retention of 7 days, which would delete records with longer delays. kfake applies
// that default to all topics once any topic is compacted or sets a retention, as the topic that stores pauses does.
//
// keepRecords uses an admin request, because the settings saved in a data directory override kfake's start options.
func (b *Broker) keepRecords() error {
	ctx, cancel := b.untilClose()
	defer cancel()
	client, err := b.client()
	if err != nil {
		return err
	}
	defer client.Close()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "log.retention.ms", Op: kmsg.IncrementalAlterConfigOpSet, Value: new("-1")},
			// Check retention every 5 minutes, like Kafka. With kfake's default of an hour, short runs would never free disk.
			{Name: "log.cleaner.backoff.ms", Op: kmsg.IncrementalAlterConfigOpSet, Value: new("300000")},
		},
	}}
	resp, err := req.RequestWith(ctx, client)
	if err == nil && len(resp.Resources) > 0 {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("set the retention of the embedded broker: %w", err)
	}
	return nil
}
