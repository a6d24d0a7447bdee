package security

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// strayCancel checks that a cancel in another partition is only reported until the scheduler may write to the source.
func strayCancel(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	b.AddPartitions(w.source(), 2)
	testkafka.ProduceTo(t, b, &kgo.Record{Topic: w.source(), Key: []byte("order"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte(w.target())}, {Key: "delay-ms", Value: []byte("3600000")}, {Key: "delay-name", Value: []byte("close")},
	}})
	written := time.Now()
	p := w.run(w.settings(logins))
	require.Eventually(t, func() bool { return time.Since(written) > 1100*time.Millisecond }, patience, 20*time.Millisecond)
	testkafka.ProduceTo(t, b, &kgo.Record{Topic: w.source(), Partition: 1, Key: []byte("order"), Headers: []kgo.RecordHeader{
		{Key: "delay-cancel", Value: []byte("close")},
	}})
	p.degraded(w.source(), "It cannot be repaired: the scheduler lacks the Write ACL")
	p.end()

	b.Grant(testkafka.Access{User: user, Topic: w.source(), Operation: kadm.OpWrite})
	w.run(w.settings(logins))
	require.Eventually(t, func() bool {
		return testkafka.Committed(t, b, w.name, w.source())[0].Offset == 2 // the record and its control record
	}, patience, 50*time.Millisecond)
}
