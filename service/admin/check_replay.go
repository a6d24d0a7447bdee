package admin

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

const (
	transactionLog         = "__transaction_state"
	transactionLogReplicas = "transaction.state.log.replication.factor"
)

// replayNotes returns a note if the brokers' settings prove that replays, which use transactions, cannot work.
// Under exactly-once, the same fault is already a failure.
func replayNotes(ctx context.Context, c *config.Config, brokers []preflight.Broker) []preflight.Finding {
	if c.ExactlyOnce() || !configuresDLQService(c.DeadLetters) {
		return nil
	}
	replicas := lowestSetting(brokers, transactionLogReplicas)
	if replicas <= len(brokers) || !lacksTransactionLog(ctx, c) {
		return nil
	}
	return []preflight.Finding{newNote(preflight.IDTransactionLog, transactionLog,
		fmt.Sprintf("%s is %d and there are %d brokers, so the topic cannot be created: no dead letter can be replayed", transactionLogReplicas, replicas, len(brokers)),
		fmt.Sprintf("add brokers, or set %s=%d and transaction.state.log.min.isr=1 on the brokers", transactionLogReplicas, len(brokers)))}
}

// lowestSetting returns the lowest value that a broker reports, or 0 if none does.
func lowestSetting(brokers []preflight.Broker, key string) (lowest int) {
	for _, b := range brokers {
		if n, err := strconv.Atoi(b.Configs[key]); err == nil && (lowest == 0 || n < lowest) {
			lowest = n
		}
	}
	return lowest
}

// lacksTransactionLog reports whether the topic is known to be missing. Once it exists, it works with fewer brokers than replicas.
func lacksTransactionLog(ctx context.Context, c *config.Config) bool {
	admin, err := setup.Admin(c)
	if err != nil {
		return false
	}
	defer admin.Close()
	states, _ := admin.DescribeTopics(ctx, transactionLog) // A failure proves nothing.
	return errors.Is(states[transactionLog].Err, connection.ErrUnknownTopic)
}
