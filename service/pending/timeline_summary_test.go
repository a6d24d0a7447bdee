package pending

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestSummaryNamesSendAndLaterCancel(t *testing.T) {
	f := newTargetFixture(t)
	cancel := func() { f.produce(f.record("k", "", delay.HeaderDelayCancel, "close")) }
	first := spaced(f.timer("close", 0))[0]
	f.produce(first)
	f.produce(f.forwarded(first, 0))
	cancel()
	f.completeBelow(2)
	late := f.expect(HistoryQuery{}, "scheduled sent cancel", "").Summary

	f.produce(f.timer("close", time.Hour))
	cancel()
	timely := f.expect(HistoryQuery{}, "scheduled sent cancel scheduled cancelled", "").Summary

	require.Equal(t, []string{"sent; 1 later cancel", "cancelled; 1 sent earlier"}, []string{late, timely})
}
