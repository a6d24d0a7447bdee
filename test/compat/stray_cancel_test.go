//go:build compat

package compat

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/internal/testing/testkafka"
)

// The record waits under the last release. After its repair, that release must read the control record and a search request.
func TestRepairedCancelSurvivesUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	release := needReleases(t, lastRelease)[0]
	d := deploy(t, 2, "")
	testkafka.SetTopicConfig(t, d.broker, d.name+"-delay", "message.timestamp.type", "LogAppendTime")
	s := d.start(release, "run")
	want := d.wave("before", 2)
	d.requireDelivered(d.name, want)
	timer := named(d.delayed(0, "paid", time.Hour), "close")
	d.produce(d.delayed(0, "pending", time.Hour), timer) // The first keeps the committed offset below the timer.
	written := time.Now()
	await(t, "pending records", 2, s.pending)
	await(t, "a second has passed", true, func() bool { return time.Since(written) > 1100*time.Millisecond })
	cancel := d.record("-delay", 1, "cancel", "delay-cancel", "close")
	cancel.Key = timer.Key
	s.stop()
	d.produce(cancel)

	s = d.start(current, "run")
	want = append(want, d.wave("upgraded", 2)...)
	d.requireDelivered(d.name, want)
	await(t, "pending records", 1, s.pending)
	s.stop()
	request := decide.SearchRequest(written.UnixMilli())
	d.produce(&kgo.Record{Topic: timer.Topic, Key: request.Key, Value: request.Value, Headers: []kgo.RecordHeader{
		{Key: string(request.Headers[0].Key), Value: request.Headers[0].Value},
	}})

	s = d.start(release, "run")
	d.requireDelivered(d.name, append(want, d.wave("after", 2)...))
	await(t, "pending records", 1, s.pending)
	require.NotContains(t, s.degraded(), "missed_cancel")
	s.requireMetadataAccepted()
	s.stop()
	d.requireDelivered(d.name+"-dlq", nil)
}
