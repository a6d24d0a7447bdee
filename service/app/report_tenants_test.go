package app

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/targets"
)

func TestMaskedTenantIsCountedButNamedInNoReportOrLog(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	c.Targets.TenantHeader = "tenant"
	c.DeadLetters.Mask = []string{"tenant"}
	core, logs := observer.New(zap.DebugLevel)
	r := runMember(t, c, zap.New(core))
	r.awaitReady()
	_, err := targetsOf(t, c).Pause(t.Context(), targets.Request{Target: base + "/globex", Wait: waitLimit})
	require.NoError(t, err)
	for i := range 3 {
		testkafka.Produce(t, b, &kgo.Record{Topic: base + "-delay", Key: fmt.Append(nil, i), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(base)}, {Key: "delay-ms", Value: []byte("0")}, {Key: "tenant", Value: []byte("globex")},
		}})
	}

	want := []status.TenantBacklog{{Target: base, Tenant: "***", Hidden: true, Waiting: 3, Paused: true}}
	require.Eventually(t, func() bool { return slices.Equal(want, r.group.View(t.Context()).TenantBacklogs(true)) }, waitLimit, 50*time.Millisecond)
	report, err := status.Encode(r.group.View(t.Context()).Members[0].Report, status.MaxReport)
	require.NoError(t, err)
	require.NotContains(t, string(report), "globex")
	for _, entry := range logs.All() {
		require.NotContains(t, fmt.Sprint(entry.Message, entry.ContextMap()), "globex")
	}
}
