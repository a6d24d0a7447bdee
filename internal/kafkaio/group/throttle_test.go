package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

func TestMemberJoinsAndCommitsWhileEveryRequestIsThrottled(t *testing.T) {
	if testing.Short() {
		t.Skip("each request takes a second")
	}
	t.Parallel()
	b := testkafka.Fake(t)
	b.Proxy(0).Play(&testkafka.Service{ThrottleTime: time.Second})
	m, s, topic := joinedMember(t, b, 1, func(o *Options) { o.SessionTimeout = 10 * time.Second })
	for at, claim := range m.held() {
		for next := range int64(3) {
			require.NoError(t, commitAll(t, s, kafkaio.Commit{Topic: topic, TopicID: claim.TopicID, Offset: next})[at])
		}
	}
	_, err := m.group.view.describe(t.Context())
	require.NoError(t, err)
}
