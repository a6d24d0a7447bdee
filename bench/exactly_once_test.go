package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
)

func TestADuplicateIsCountedEvenIfAnotherRecordIsMissing(t *testing.T) {
	c := content{seen: make([]bool, 3)}

	require.NoError(t, c.add(0, []delay.Record{{Key: appendKey(nil, 0)}, {Key: appendKey(nil, 1), Offset: 1}}))
	require.NoError(t, c.add(1, []delay.Record{{Key: appendKey(nil, 1)}}))

	require.EqualValues(t, 1, c.duplicates)
	require.ErrorContains(t, c.add(0, []delay.Record{{Key: appendKey(nil, 3)}}), `"key-0000000003", which this run did not write`)
}

func TestABurstEndsWhenItsLastRecordIsStableInEveryPartition(t *testing.T) {
	c := content{seen: make([]bool, 2)}
	require.NoError(t, c.add(0, []delay.Record{{Key: appendKey(nil, 0), Offset: 4}}))
	require.NoError(t, c.add(1, []delay.Record{{Key: appendKey(nil, 1), Offset: 7}}))
	reading := func(second, first, other int64) stableAt {
		return stableAt{at: time.Unix(second, 0), bounds: map[int32]kafka.Bounds{0: {Stable: first}, 1: {Stable: other}}}
	}
	readings := []stableAt{reading(1, 0, 9), reading(2, 6, 7), reading(3, 6, 8), reading(4, 7, 9)}

	at, err := c.visibleAt(readings)
	require.NoError(t, err)
	require.Equal(t, time.Unix(3, 0), at)

	_, err = c.visibleAt(readings[:2])
	require.Error(t, err)
}
