//go:build compat

package compat

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// holdTransactions makes the broker ignore the end of every transaction that gets records from now
// on. The embedded broker is used because a real one cannot be stopped at that point.
func holdTransactions(broker *testkafka.FakeCluster) (held func() bool, release func()) {
	var ended, released atomic.Bool
	ids := map[string]bool{} // The broker calls one control function at a time.
	broker.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		if released.Load() {
			broker.DropControl()
			return nil, nil, false
		}
		broker.KeepControl()
		switch r := r.(type) {
		case *kmsg.AddPartitionsToTxnRequest:
			ids[r.TransactionalID] = true
		case *kmsg.EndTxnRequest:
			if ids[r.TransactionalID] {
				ended.Store(true)
				return nil, nil, true
			}
		}
		return nil, nil, false
	})
	return ended.Load, func() { released.Store(true) }
}

// The open transaction would not time out during the test, so the next version must abort it through its transactional id.
func TestOpenTransactionIsAbortedAfterVersionChange(t *testing.T) {
	eachMove(t, since("0.2.0"), func(t *testing.T, from, to version) {
		d := from.deployFake(t, 1, "")
		run := []string{"run", "--set", "delivery=exactly-once", "--set", "transaction.timeout=" + (5 * timeout).String()}
		var want, open []string
		d.stored(from, func() {
			// The commit of these retries is trusted only if both versions give the rules the same fingerprint.
			d.produce(d.delayed(0, "pending", time.Hour), d.record("-retry", 0, "pending", "delay-ms", "3600000"))
			var retries []*kgo.Record
			for i := range 20 {
				retries = append(retries, d.record("-retry", 0, fmt.Sprint("retry-", i), "retry-count", "1"))
			}
			want = append(d.produce(retries...), d.wave("before", 1)...)
			s := d.start(from, run...)
			d.requireDelivered(d.name, want)

			broker := d.fake()
			held, release := holdTransactions(broker)
			open = d.wave("open", 1)
			await(t, "a request to commit", true, held)
			s.Kill()
			await(t, "connections of the killed process", 0, broker.Proxy(0).Connections)
			release()
			uncommitted := testkafka.ReadAll(t, broker, d.name, len(want)+1, timeout)
			require.Greater(t, len(uncommitted), len(want))
			d.requireDelivered(d.name, want)
		}, &want, &open)

		s := d.start(to, run...)
		d.requireDelivered(d.name, append(append(want, open...), d.wave("after", 1)...))
		await(t, "pending records", 2, s.pending)
		s.requireMetadataAccepted()
		s.stop()
	})
}
