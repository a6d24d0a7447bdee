package produce

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// A coordinator may log a commit and then return an error because it lost its replicas or its role; the next
// coordinator completes the commit. If another producer takes the id before our retry, the retry's rejection
// does not show whether we committed.
func TestCommitOutcomeIsUnknownIfRetryIsFenced(t *testing.T) {
	for _, code := range []*kerr.Error{kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.UnknownServerError, kerr.RequestTimedOut} {
		for name, began := range map[string]time.Duration{"soon": 0, "after the timeout": -time.Hour} {
			t.Run(code.Message+" "+name, func(t *testing.T) {
				t.Parallel()
				c := testkafka.Fake(t, kfake.SeedTopics(1, "out"))
				x := steppedTransactor(t, c, "id", nil)
				call := prepared(t, x, []delay.Outgoing{nth("out", 0)}, GroupOffsets{})[0]
				_, err := x.endTxn(t.Context(), true) // The coordinator commits before it returns the error.
				require.NoError(t, err)
				require.NoError(t, testTransactor(t, c, "id", nil).Own(t.Context()))
				fault := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: code, TopLevel: true})

				x.state.since = x.state.since.Add(began)
				x.state.committing = newPendingCommit([]*txnCall{call}, time.Now())
				require.NoError(t, x.commit(t.Context()))
				require.ErrorIs(t, <-call.done, ErrInDoubt)
				require.Equal(t, 1, fault.Hits())
				requireVisible(t, c, "out", 0)
			})
		}
	}
}

// An outage can outlast one round of retries. A rejection in the next round does not show that the transaction was aborted.
func TestCommitStaysInDoubtAcrossRoundsOfRetries(t *testing.T) {
	t.Parallel()
	c := testkafka.Fake(t, kfake.SeedTopics(1, "out"))
	x := steppedTransactor(t, c, "id", nil)
	calls := prepared(t, x, []delay.Outgoing{nth("out", 0)}, GroupOffsets{})
	_, err := x.endTxn(t.Context(), true) // The coordinator commits before the connection breaks.
	require.NoError(t, err)
	round, endRound := context.WithCancel(t.Context())
	defer endRound()
	c.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
		endRound()
		return nil, errors.New("cut by the test"), true
	})
	x.state.committing = newPendingCommit(calls, time.Now())
	require.Error(t, x.commit(round))

	require.NoError(t, testTransactor(t, c, "id", nil).Own(t.Context()))
	require.NoError(t, x.commit(t.Context()))
	require.ErrorIs(t, <-calls[0].done, ErrInDoubt)
	requireVisible(t, c, "out", 0)
}

// A batch that waits to be resent to a throttling broker may turn out to be written. Its partition then stays
// queued for sending into the next transaction, but must not send before it is added to that transaction.
func TestPartitionSendsNothingUntilAddedToNextTransaction(t *testing.T) {
	l, c, _ := stillLoop(t, "t")
	l.transaction = newLoopTxn("id", l.brokers)
	id := identity{id: 7, transactional: true, generation: 1}
	l.beginTxn(id, nil)
	p := l.topics.byName["t"].parts[0]
	p.addedIn = l.transaction.number
	c.node.throttledUntil = testTime.Add(time.Second)
	give(l, "t", 0, testTime)
	b := p.pop() // Simulate a late response showing that the batch was written.
	require.NotNil(t, b)
	l.acks.complete(b, nil, false)

	l.beginTxn(id, nil)
	give(l, "t", 1, testTime)
	l.flush(testTime.Add(time.Minute))
	require.Empty(t, c.requests)
	require.Len(t, l.transaction.add, 1)
}
