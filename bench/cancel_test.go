package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestGeneratedCancelHasKeyAndNameOfRecordToCancel(t *testing.T) {
	victim := recipe{target: "orders", due: at(time.UnixMilli(1_700_000_012_345)), named: true}.make(6, 2)[1]
	cancel := cancels{3, 7}.make(1, 1)[0]

	require.Equal(t, victim.Key, cancel.Key)
	require.Equal(t, delay.Effect{Kind: delay.Replaces, Name: victim.Key, Extended: true}, delay.EffectOf(asRead(victim)))
	require.Equal(t, delay.Effect{Kind: delay.Cancels, Name: victim.Key, Extended: true}, delay.EffectOf(asRead(cancel)))
}

func TestBenchmarkCountsCancelledDeliveriesAndLostRecords(t *testing.T) {
	delivered, missing := cancels{0, 2}.check([]int{0, 1, 0, 1})
	require.Equal(t, []int{0, 0}, []int{delivered, missing})

	delivered, missing = cancels{0, 2}.check([]int{1, 0, 0, 2})
	require.Equal(t, []int{1, 2}, []int{delivered, missing})
}
