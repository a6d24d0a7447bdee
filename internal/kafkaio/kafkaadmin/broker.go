package kafkaadmin

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

// RequestOffer compares the versions of one Kafka API that this client and a broker support.
type RequestOffer struct {
	Name string
	// Need and Speak are the lowest and the highest version of the API that this client can use.
	Need, Speak int16
	Offered     bool
	Least, Most int16 // the lowest and highest version that the broker supports
}

// requestKinds lists the Kafka APIs that this client uses, each with the lowest version that it needs and the highest that
// sarama has. The minimums provide leader epochs (Metadata 7), stable offsets (OffsetFetch 7) and static members (JoinGroup
// 5). Kafka 2.8 meets all of them.
var requestKinds = []struct {
	key         int16
	name        string
	need, speak int16
}{
	{0, "Produce", 7, 10},
	{1, "Fetch", 11, 12},
	{2, "ListOffsets", 2, 6},
	{3, "Metadata", 7, 11},
	{8, "OffsetCommit", 7, 8},
	{9, "OffsetFetch", 7, 8},
	{10, "FindCoordinator", 2, 3},
	{11, "JoinGroup", 5, 8},
	{12, "Heartbeat", 3, 4},
	{13, "LeaveGroup", 3, 5},
	{14, "SyncGroup", 3, 5},
	{18, "ApiVersions", 0, 4},
	{22, "InitProducerId", 1, 4},
}

// Offers returns the versions that a broker supports of each Kafka API that this client uses.
func (a *Admin) Offers(ctx context.Context, addr string) ([]RequestOffer, error) {
	resp, err := a.handle.Versions(ctx, addr)
	if err == nil {
		err = connection.CodeError(sarama.KError(resp.ErrorCode))
	}
	if err != nil {
		return nil, fmt.Errorf("read the API versions of broker %s: %w", addr, err)
	}
	offers := make([]RequestOffer, 0, len(requestKinds))
	for _, kind := range requestKinds {
		o := RequestOffer{Name: kind.name, Need: kind.need, Speak: kind.speak}
		for _, k := range resp.ApiKeys {
			if k.ApiKey == kind.key {
				o.Offered = true
				o.Least = k.MinVersion
				o.Most = k.MaxVersion
			}
		}
		offers = append(offers, o)
	}
	return offers, nil
}

// BrokerConfigs reads settings of one broker and omits unknown ones. It may return ErrForbidden.
func (a *Admin) BrokerConfigs(ctx context.Context, b BrokerInfo, names ...string) (map[string]string, error) {
	values, err := a.handle.BrokerSettings(ctx, b.ID, b.Addr, names...)
	if err != nil {
		return nil, fmt.Errorf("read the settings of broker %d: %w", b.ID, err)
	}
	return values, nil
}

// OffsetsRetention returns the brokers' offsets.retention.minutes. Unanswered tells whether an error may pass.
func (a *Admin) OffsetsRetention(ctx context.Context) (time.Duration, error) {
	return a.handle.OffsetsRetention(ctx)
}
