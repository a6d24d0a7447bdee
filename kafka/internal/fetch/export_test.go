package fetch

import "context"

// For tiered_test.go, which is an external test because it also reads through kafka.Admin.
var (
	StartFetcher = startFetcher
	ReadN        = readN
	RefetchAll   = refetchAll
	ValuesOf     = valuesOf
	Single       = single
	AnyTopic     = anyTopic
	ReportAfter  = reportAfter
	BatchUntil   = batchUntil
)

func (c *Conn) LastOffsetAt(ctx context.Context, topic string, partition int32, offset int64) (int64, error) {
	b, err := c.batchAt(ctx, topic, partition, offset)
	if err != nil {
		return 0, err
	}
	return b.last, nil
}
