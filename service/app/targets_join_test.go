package app

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/targets"
)

// The member finds no state topic, and joins only after the first pause has found the group empty.
func TestJoiningMemberSendsNothingToPausedTarget(t *testing.T) {
	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	produceDelayed(t, b, base+"-delay", base, "0")
	var paused atomic.Bool
	join, load := make(chan struct{}), make(chan struct{})
	await := func(c chan struct{}) {
		b.SleepControl(func() {
			select {
			case <-c:
			case <-t.Context().Done():
			}
		})
	}
	b.ControlKey(int16(kmsg.JoinGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
		await(join)
		return nil, nil, false
	})
	b.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if topics := req.(*kmsg.ListOffsetsRequest).Topics; paused.Load() && len(topics) > 0 && topics[0].Topic == c.StateTopic() {
			await(load)
		}
		return nil, nil, false
	})
	r := run(t, c)
	require.Eventually(t, func() bool {
		p := r.parts.Load()
		return p != nil && p.targets.Pauses() != nil
	}, waitLimit, time.Millisecond)

	change, err := targetsOf(t, c).Pause(t.Context(), targets.Request{Target: base, Wait: waitLimit})
	require.NoError(t, err)
	require.True(t, change.InEffect)
	require.Zero(t, change.Confirmed)
	paused.Store(true)
	close(join)
	sent := func() int64 {
		ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), base)
		require.NoError(t, err)
		return ends[base][0].Offset + ends[base][1].Offset
	}
	r.awaitLimited(base, 1)
	close(load)
	r.awaitReady()
	require.Contains(t, r.parts.Load().targets.Pauses(), base)
	require.Zero(t, sent())
	r.shutDown()
}
