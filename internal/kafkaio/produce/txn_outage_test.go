package produce

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// transactorInTrouble runs the transaction cases of TestProducerResumesWritingAfterBrokerAndNetworkFaults, on that test's cluster.
func transactorInTrouble(t *testing.T, b proxied) {
	t.Run("an answer that is lost after the commit", func(t *testing.T) { commitUnanswered(t, b) })
	t.Run("a transaction that took too long", func(t *testing.T) { tookTooLong(t, b) })
	if cluster, ok := b.(*testkafka.Cluster); ok {
		t.Run("a coordinator that dies before the commit", func(t *testing.T) { coordinatorDies(t, cluster) })
	}
}

func commitUnanswered(t *testing.T, b proxied) {
	topics := transactTopics(t, b, "in", "out")
	x := steppedTransactor(t, b, topics[0], nil)
	waits := prepared(t, x, []delay.Outgoing{nth(topics[1], 0)}, upTo(topics[0], topics[0], 1))[0]
	ctx, leave := context.WithCancel(t.Context())
	leaver := newTxnCall(ctx, nil, GroupOffsets{})
	for _, node := range b.NodeIDs() {
		b.Proxy(node).DropResponses()
	}
	x.state.committing = newPendingCommit([]*txnCall{waits, leaver}, time.Now())
	x.opts.Patience = time.Second
	require.Error(t, x.commit(t.Context()))
	require.NotNil(t, x.state.committing, "a missing answer was taken for one")
	leave()
	require.ErrorIs(t, <-leaver.done, ErrInDoubt)
	require.Empty(t, waits.done)

	for _, node := range b.NodeIDs() {
		b.Proxy(node).Resume()
	}
	x.opts.Patience = time.Minute
	require.NoError(t, x.commit(t.Context()))
	require.NoError(t, <-waits.done)
	next := newTxnCall(t.Context(), []delay.Outgoing{nth(topics[1], 1)}, upTo(topics[0], topics[0], 2))
	require.Empty(t, x.runTxn([]*txnCall{next}))
	require.NoError(t, <-next.done)
	requireVisible(t, b, topics[1], 0, 1)
	requireStored(t, b, topics[0], topics[0], 2)
}

func tookTooLong(t *testing.T, b proxied) {
	topics := transactTopics(t, b, "in", "out")
	x := steppedTransactor(t, b, topics[0], func(o *TransactorOptions) { o.Timeout = 5 * time.Second })
	late := prepared(t, x, []delay.Outgoing{nth(topics[1], 100)}, upTo(topics[0], topics[0], 9))
	requireVisible(t, b, topics[1]) // This read blocks until the brokers have aborted the transaction.

	x.opts.Timeout = time.Minute // for the following transactions
	x.state.committing = newPendingCommit(late, time.Now())
	require.NoError(t, x.commit(t.Context()))
	err := <-late[0].done
	var refused *kafkaio.Error
	require.ErrorAs(t, err, &refused)
	require.Equal(t, kafkaio.Transient, refused.Class, err)
	require.ErrorIs(t, err, errExpired)

	next := newTxnCall(t.Context(), []delay.Outgoing{nth(topics[0], 0)}, upTo(topics[0], topics[0], 1))
	require.Empty(t, x.runTxn([]*txnCall{next}))
	require.NoError(t, <-next.done)
	requireStored(t, b, topics[0], topics[0], 1)
	requireVisible(t, b, topics[0], 0)
}

func coordinatorDies(t *testing.T, c *testkafka.Cluster) {
	topics := transactTopics(t, c, "in", "out")
	x := steppedTransactor(t, c, topics[0], nil)
	call := prepared(t, x, []delay.Outgoing{nth(topics[1], 0)}, upTo(topics[0], topics[0], 1))[0]
	for _, node := range c.NodeIDs() {
		if c.Proxy(node).Addr() == x.coordinator.Addr() {
			c.Kill(node)
			defer c.Restart(node)
			break
		}
	}
	x.state.committing = newPendingCommit([]*txnCall{call}, time.Now())
	require.Eventually(t, func() bool { return x.commit(t.Context()) == nil }, testkafka.Timeout, time.Millisecond)
	require.NoError(t, <-call.done)
	next := newTxnCall(t.Context(), []delay.Outgoing{nth(topics[1], 1)}, upTo(topics[0], topics[0], 2))
	require.Empty(t, x.runTxn([]*txnCall{next}))
	require.NoError(t, <-next.done)
	requireVisible(t, c, topics[1], 0, 1)
	requireStored(t, c, topics[0], topics[0], 2)
}
