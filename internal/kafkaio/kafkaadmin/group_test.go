package kafkaadmin

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/testing/testkafka"
)

// longSession outlasts every test, so no test can pass by waiting for a session to expire.
const longSession = 5 * testkafka.Timeout

func groupOptions(b testkafka.Endpoint, id string, topics ...string) group.Options {
	return group.Options{
		Options: connection.Options{Brokers: b.Addrs()}, ID: id, SessionTimeout: 30 * time.Second, RebalanceTimeout: time.Minute,
		Match: func(topic string) bool { return slices.Contains(topics, topic) },
	}
}

// member is a running Group that remembers its assigned partitions.
type member struct {
	t      *testing.T
	claims atomic.Pointer[[]kafkaio.Claim]
	stop   func()
}

func (m *member) Quiesce(context.Context)                          {}
func (m *member) Release(context.Context)                          { m.claims.Store(nil) }
func (m *member) Assign(_ kafkaio.Session, claims []kafkaio.Claim) { m.claims.Store(&claims) }

func startMember(t *testing.T, o group.Options) *member {
	t.Helper()
	m := &member{t: t}
	g, err := group.New(o, m, zaptest.NewLogger(t), nil)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	m.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	t.Cleanup(m.stop)
	return m
}

func (m *member) awaitClaims(n int) []kafkaio.Claim {
	m.t.Helper()
	var claims *[]kafkaio.Claim
	require.Eventually(m.t, func() bool {
		claims = m.claims.Load()
		return claims != nil && len(*claims) == n
	}, testkafka.Timeout, 5*time.Millisecond)
	return *claims
}
