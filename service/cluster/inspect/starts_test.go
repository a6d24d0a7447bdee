package inspect

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestStartIsUnknownIfFirstRecordsCannotBeRead(t *testing.T) {
	fake := testkafka.Fake(t)
	fake.CreateTopic("a-delay", 1, nil)
	testkafka.Produce(t, fake, &kgo.Record{Topic: "a-delay"})
	fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.TopicAuthorizationFailed, Count: -1})

	f := about(findingsOf(t, settings(t, fake.Addrs()...)), preflight.IDStart, "a-delay")

	require.Equal(t, preflight.Unknown, f.Severity)
	require.Regexp(t, `the first records of partitions 0 cannot be read.*authorized`, f.Found)
}
