package fetch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

func batchWithHeaders(first, n int, codec int16, headers []kmsg.Header) []byte {
	records := make([]kmsg.Record, n)
	for i := range records {
		records[i] = kmsg.Record{OffsetDelta: int32(i), Headers: headers}
	}
	return written(kmsg.RecordBatch{FirstOffset: int64(first), LastOffsetDelta: int32(n - 1), Attributes: codec, PartitionLeaderEpoch: 3}, records...)
}

func TestPageLimitCountsDecodedHeaders(t *testing.T) {
	const records = 12
	empty := make([]kmsg.Header, 2000)
	var singles [][]byte
	for i := range records {
		singles = append(singles, batchWithHeaders(i, 1, codecNone, empty))
	}
	for name, part := range map[string]*partitionData{
		"a batch each":         partOf(singles...),
		"one batch":            partOf(batchWithHeaders(0, records, codecNone, empty)),
		"one compressed batch": partOf(batchWithHeaders(0, records, codecZSTD, empty)),
	} {
		t.Run(name, func(t *testing.T) {
			for next := int64(0); next < records; {
				p := decodePage("a", 0, next, part, nil, minStepBytes)
				require.NoError(t, p.err)
				require.Equal(t, next+3, p.next)
				for _, r := range p.records {
					require.Equal(t, next, r.Offset)
					require.Len(t, r.Headers, len(empty))
					next++
				}
				require.Equal(t, next, p.next)
				require.EqualValues(t, 3, p.epoch)
				require.True(t, p.more || next == records)
			}
		})
	}
}

func TestBatchWithOrdinaryHeadersIsDecodedInOneStep(t *testing.T) {
	part := partOf(batchWithHeaders(0, 1000, codecNone, []kmsg.Header{{Key: "delay-ms", Value: []byte("1")}, {Key: "target-topic", Value: []byte("a")}}))

	require.Len(t, decodePage("a", 0, 0, part, nil, 1).records, 1000)
}

func TestRefetchContinuesInsideBatchWithManyHeaders(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		records := make([]*kgo.Record, 12)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Headers: make([]kgo.RecordHeader, 2000)}
		}
		require.NoError(t, testkafka.Client(t, b).ProduceSync(t.Context(), records...).FirstErr())
		f := startFetcher(t, b, func(o *Options) {
			o.MaxBytes = 16 << 10
			o.PartitionBytes = o.MaxBytes
		})
		for _, r := range []kafkaio.Range{{From: 1, Below: 11}, {From: 7, Below: 8, Exact: true}, {From: 1, Below: 11, Deadline: time.Now().Add(time.Hour)}} {
			_, got := refetchAll(t, f.Recall(topic, 0, anyTopic, []kafkaio.Range{r}))
			require.Len(t, got, int(r.Below-r.From))
		}
	})
}

func TestManyHeadersLeaveTheResponseWithoutASecondSlice(t *testing.T) {
	headers := append(make([]kmsg.Header, slabHeaders), kmsg.Header{Key: "a", Value: []byte("b")}, kmsg.Header{Key: "empty", Value: []byte{}})
	part := partOf(batchWithHeaders(0, 1, codecNone, headers), batchWithHeaders(1, 1, codecNone, headers[slabHeaders:]))
	want := decodePage("a", 0, 0, partOf(part.records), nil, 0).records
	decoded := decodePage("a", 0, 0, part, nil, 0).records
	first := &decoded[0].Headers[0]

	got := copyOut(decoded)
	clear(part.records)

	require.Equal(t, want, got)
	require.Same(t, first, &got[0].Headers[0])
}
