package exactlyonce

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
)

// This test needs a real cluster: the embedded broker has no replication, and ends transactions at once.
func TestExactlyOnceSurvivesRealClusterFailures(t *testing.T) {
	c := testkafka.Start(t, testkafka.WithBrokers(3),
		testkafka.WithProperty("transaction.abort.timed.out.transaction.cleanup.interval.ms", "500"))
	t.Run("a process that was frozen past the timeout carries on", func(t *testing.T) { frozenPastTheTimeout(t, c) })
	t.Run("a broker's failure blocks one id and no healthy target", func(t *testing.T) { brokerFails(t, c) })
}

// stopAt is a connection that blocks at the first request with the given API key, as if the process had been
// frozen there.
type stopAt struct {
	net.Conn
	key    kmsg.Key
	freeze func()
}

func (c stopAt) Write(b []byte) (int, error) {
	if len(b) > 6 && kmsg.Key(binary.BigEndian.Uint16(b[4:])) == c.key {
		c.freeze()
	}
	return c.Conn.Write(b)
}

func frozenPastTheTimeout(t *testing.T, c *testkafka.Cluster) {
	w := newWorld(t, c, 1)
	frozen, thaw := make(chan struct{}), make(chan struct{})
	freeze := sync.OnceFunc(func() {
		close(frozen)
		<-thaw
	})
	m := w.join(func(s *settings) {
		s.txn.Timeout = 10 * time.Second
		s.txn.Dialer = testkafka.DialFunc(func(network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			if err != nil {
				return nil, err
			}
			return stopAt{conn, kmsg.TxnOffsetCommit, freeze}, nil
		})
	})
	wait := m.call(kafkaio.Commit{Offset: 1}, record(w.out, "a"))
	<-frozen
	m.eventually(func() bool { return m.metric("produce_records_total", "") == 1 })
	w.requireVisible(w.out) // This read blocks until the brokers have aborted the transaction.
	close(thaw)
	require.NoError(t, wait().err)
	w.requireVisible(w.out, "last", "a")
}

func brokerFails(t *testing.T, c *testkafka.Cluster) {
	w := newWorld(t, c, 2)
	strict, single := w.name+"-strict", w.name+"-single"
	c.CreateTopicOn(strict, [][]int32{{0, 2}}, map[string]string{"min.insync.replicas": "2"})
	c.CreateTopicOn(single, [][]int32{{2}}, nil)
	// Create more failing targets than there are transactional ids.
	var others []string
	for i := range produce.PoolSize {
		others = append(others, strict+string(rune('a'+i)))
		c.CreateTopicOn(others[i], [][]int32{{1, 2}}, map[string]string{"min.insync.replicas": "2"})
	}
	usual := func(s *settings) { s.txn.Patience = produce.DefaultPatience }
	m := w.join(usual, func(s *settings) {
		s.group.Options = connection.Options{Brokers: testkafka.Only(c, 2).Addrs()}.WithClient() // the broker that fails
		s.txn.Options.Options = s.group.Options
	})
	// commit retries, because a loaded machine or the broker's stop may also fail a healthy target.
	commit := func(records ...delay.Outgoing) {
		m.eventually(func() bool {
			fresh := slices.Clone(records)
			for i := range fresh {
				fresh[i].Tag = new(int)
			}
			return m.call(kafkaio.Commit{Offset: 1}, fresh...)().err == nil
		})
	}
	for range 2 { // Commit twice, because two transactional ids are used alternately.
		commit(record(strict, "before"), record(single, "before"))
	}
	// Wait for the commit markers first: Kafka 4.4 never writes one that falls due while its partition has no leader.
	w.requireVisible(strict, "before", "before")
	w.requireVisible(single, "before", "before")
	undo := c.Leaderless(single, 0)

	requireRefused := func(topic string) {
		t.Helper()
		got := m.call(kafkaio.Commit{Partition: 1, Offset: 1}, record(topic, "refused"))()
		require.ErrorIs(t, got.err, kafkaio.ErrAborted)
		require.Equal(t, []kafkaio.Class{kafkaio.Transient}, classes(got.acks))
		require.EqualValues(t, 1, got.acks[0].Err.Part.Of)
	}
	requireRefused(strict) // The cached metadata predates the failure, so the partition still joins the transaction.
	commit(record(w.out, "a"))
	for _, topic := range append(others, single, strict) {
		requireRefused(topic)
	}
	require.ErrorContains(t, m.producer.Client().ResolvePart(t.Context(), strict, 0), "1 of 2 replicas are in sync and min.insync.replicas is 2")
	require.Equal(t, []kafkaio.Class{kafkaio.Transient}, classes(m.probe(record(strict, "probe"))))
	commit(record(w.out, "b"))
	m.eventually(func() bool { return m.metric("transactional_ids_blocked", "") <= 1 })

	m.stop()
	m = w.join(usual) // The new member cannot use the blocked transactional id, and has not seen the broker fail.
	requireRefused(strict)
	commit(record(w.out, "c"))
	w.requireVisible(w.out, "a", "b", "c")

	undo()
	m.eventually(func() bool { return m.metric("transactional_ids_blocked", "") == 0 })
	commit(record(strict, "after"), record(single, "after"))
	w.requireVisible(strict, "before", "before", "last", "after")
	w.requireVisible(single, "before", "before", "last", "after")
}
