package kafka

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/forward"
	"delay-scheduler/internal/testkafka"
	"delay-scheduler/scheduler"
)

// sessions is a handler that passes its sessions on.
type sessions chan scheduler.Session

func (sessions) Quiesce(context.Context) {}

func (sessions) Release(context.Context) {}

func (c sessions) Assign(s scheduler.Session, _ []scheduler.Claim) { c <- s }

func TestWitnessTellsWhenATransactionWasCommitted(t *testing.T) {
	b := testkafka.Need(t)
	name, cluster, log := testkafka.UniqueName(t), Options{Brokers: b.Addrs()}, zaptest.NewLogger(t)
	b.CreateTopic(name, 1, nil)
	exact, err := NewExactlyOnce(ExactlyOnceOptions{ProducerOptions: ProducerOptions{Options: cluster}, IDPrefix: name}, func([]forward.Ack) {}, log, nil)
	require.NoError(t, err)
	defer exact.Close()
	assigned := make(sessions, 10)
	g, err := NewGroup(GroupOptions{
		Options: cluster, ID: name, SessionTimeout: 3 * time.Minute, RebalanceTimeout: 3 * time.Minute,
		Match: func(topic string) bool { return topic == name }, ExactlyOnce: exact,
	}, assigned, log, nil)
	require.NoError(t, err)
	ctx, leave := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	defer func() { leave(); require.NoError(t, <-done) }()
	var s scheduler.Session
	testkafka.RequireReturns(t, func() { s = <-assigned })

	before, stored := time.Now().Truncate(time.Millisecond), make(chan error, 1)
	s.(scheduler.Transactor).Transact(scheduler.Commit{Topic: name, Done: func(err error) { stored <- err }}, nil)
	require.NoError(t, <-stored)
	w, err := NewWitness(cluster, name)
	require.NoError(t, err)
	defer w.Close()
	at, err := w.Stamped(t.Context())
	require.NoError(t, err)
	require.WithinRange(t, at, before, time.Now())
}
