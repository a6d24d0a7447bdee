package inspect

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
)

const (
	transactionLog = "__transaction_state"
	// probeSuffix ends the transactional id with which "scheduler check" tests transactions. No scheduler uses the same id, because
	// instance ids cannot contain a colon. The suffix is constant, so repeated checks leave only one id on the brokers.
	probeSuffix = ":check"
	// probeTimeout limits the test of whether the cluster supports transactions. It leaves the brokers
	// time to create the transaction log, which they do at the first transactional request.
	probeTimeout = 15 * time.Second
)

// delivery finds out whether the cluster supports transactions, if exactly-once delivery is configured.
func (g *gatherer) delivery(ctx context.Context) error {
	c := g.config
	if !c.ExactlyOnce() {
		return nil
	}
	t := &preflight.Transactions{Prefix: c.TransactionalIDPrefix(), Interval: c.Transaction.Interval, Timeout: c.Transaction.Timeout}
	g.facts.Transactions = t
	if g.full { // Only "scheduler check" tries a transaction; a running scheduler's commits show whether transactions work.
		limited, cancel := searchContext(ctx)
		defer cancel()
		limited, cancel = context.WithTimeout(limited, probeTimeout)
		defer cancel()
		err := g.admin.ProbeTransactions(limited, t.Prefix+probeSuffix, t.Timeout)
		t.Probed = true
		t.Err = ErrText(err)
		t.Forbidden = errors.Is(err, connection.ErrForbidden)
		t.TooLong = errors.Is(err, kafkaadmin.ErrTransactionTimeout)
	}
	// If __transaction_state cannot be described, package preflight checks the brokers' settings for that topic instead.
	if states, err := g.admin.DescribeTopics(ctx, transactionLog); err == nil {
		t.Log = topicOf(transactionLog, states[transactionLog], nil, "").Partitions
	}
	return nil
}
