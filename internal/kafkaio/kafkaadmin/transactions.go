package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

// ErrTransactionTimeout means that a timeout is above the brokers' transaction.max.timeout.ms.
var ErrTransactionTimeout = errors.New("the timeout is above transaction.max.timeout.ms")

// ProbeTransactions checks that transactions work, by initialising a transactional id. Pass an unused id: any producer that has it is
// fenced. While there is no coordinator, the call retries until ctx ends. It may return ErrForbidden or ErrTransactionTimeout.
func (a *Admin) ProbeTransactions(ctx context.Context, id string, timeout time.Duration) error {
	c := &connection.Coordinator{Handle: a.handle, Kind: sarama.CoordinatorTransaction, Key: id}
	req := &sarama.InitProducerIDRequest{Version: 3, TransactionalID: &id, TransactionTimeout: timeout, ProducerID: -1, ProducerEpoch: -1}
	err := connection.RetryUntil(ctx, time.Time{}, func() error {
		var resp *sarama.InitProducerIDResponse
		if _, err := c.Do(ctx, connection.RequestTimeout, connection.Call((*sarama.Broker).InitProducerID, req, &resp)); err != nil {
			return err
		}
		return c.Check(resp.Err)
	})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, sarama.ErrTransactionalIDAuthorizationFailed):
		err = connection.ErrForbidden
	case errors.Is(err, sarama.ErrInvalidTransactionTimeout):
		err = ErrTransactionTimeout
	}
	return fmt.Errorf("initialise transactional id %q: %w", id, err)
}
