package kafkaadmin

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/testing/testkafka"
)

// slowerThanALookup is a login duration just above the five seconds that a Group allows for reaching any broker.
const slowerThanALookup = 5200 * time.Millisecond

func slowLogins(t *testing.T, answer error) connection.Options {
	if testing.Short() {
		t.Skip("each login takes five seconds")
	}
	t.Parallel()
	b := testkafka.Fake(t, kfake.SeedTopics(1, "orders"), kfake.SleepOutOfOrder())
	b.AcceptLogins(0, testkafka.SlowLogin(t, slowerThanALookup, answer))
	return connection.Options{Brokers: b.Addrs(), Security: connection.NewSecurity(connection.SecurityOptions{Mechanism: "plain", Username: "me", Password: func() string { return "x" }}, zap.NewNop())}
}

func TestGroupStatusShowsLoginFailureThatBrokerReportsLate(t *testing.T) {
	o := slowLogins(t, errors.New("wrong password"))
	g, err := group.New(group.Options{Options: o, ID: "g", SessionTimeout: time.Minute, RebalanceTimeout: time.Minute, Match: func(string) bool { return true }}, &member{t: t}, zap.NewNop(), nil)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- g.Run(ctx) }()

	require.Eventually(t, func() bool {
		return strings.Contains(g.Status().LastError, `SASL authentication failed for "me"`)
	}, testkafka.Timeout, 10*time.Millisecond)

	cancel()
	require.NoError(t, <-done)
}
