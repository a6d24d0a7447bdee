package fetch

import (
	"context"
	"testing"

	"delay-scheduler/internal/kafkaio/connection"
)

// For tiered_test.go, which is an external test because it also reads through kafkaadmin.Admin.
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

func Connect(t *testing.T, addr string) Conn {
	h := connection.Options{}.Open(connection.Delivery)
	t.Cleanup(h.Close)
	conn := Conn{h.NewConn(h.Config, addr)}
	t.Cleanup(conn.Close)
	return conn
}

func (c Conn) LastOffsetAt(ctx context.Context, topic string, partition int32, offset int64) (int64, error) {
	b, err := c.batchAt(ctx, topic, partition, offset)
	if err != nil {
		return 0, err
	}
	return b.last, nil
}
