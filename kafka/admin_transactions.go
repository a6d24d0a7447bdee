package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/kafka/internal/connection"
)

// ErrTransactionTimeout means that a timeout is above the brokers' transaction.max.timeout.ms.
var ErrTransactionTimeout = errors.New("the timeout is above transaction.max.timeout.ms")

// ProbeTransactions checks that transactions work, by initialising a transactional id. Pass an unused id: any producer that has it is
// fenced. While there is no coordinator, the call retries until ctx ends. It may return ErrForbidden or ErrTransactionTimeout.
func (a *Admin) ProbeTransactions(ctx context.Context, id string, timeout time.Duration) error {
	c := &connection.Coordinator{Config: a.conf, Kind: sarama.CoordinatorTransaction, Key: id, Lookup: a.lookup}
	defer c.Close()
	req := &sarama.InitProducerIDRequest{Version: 3, TransactionalID: &id, TransactionTimeout: timeout, ProducerID: -1, ProducerEpoch: -1}
	var last error
	for n := 1; ; n++ {
		var resp *sarama.InitProducerIDResponse
		_, err := c.Do(ctx, connection.RequestTimeout, connection.Call((*sarama.Broker).InitProducerID, req, &resp))
		if err == nil {
			err = connection.CodeError(resp.Err)
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, sarama.ErrTransactionalIDAuthorizationFailed):
			err = ErrForbidden
		case errors.Is(err, sarama.ErrInvalidTransactionTimeout):
			err = ErrTransactionTimeout
		case ctx.Err() != nil && last != nil:
			err = last
		case connection.CoordinatorMoved(err), connection.CoordinatorLoading(err), errors.Is(err, sarama.ErrConcurrentTransactions):
			c.Invalidate()
			if last = err; wait.Sleep(ctx, adminBackoff(n)) {
				continue
			}
		}
		return fmt.Errorf("initialise transactional id %q: %w", id, err)
	}
}
