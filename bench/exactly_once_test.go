package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

func TestLostRecordDoesNotHideDuplicateInBenchmarkCount(t *testing.T) {
	d := deliveries{{number: 0}, {number: 1, offset: 1}, {number: 1, partition: 1}}

	require.Equal(t, 1, d.duplicates(3))
	require.ErrorContains(t, try(func() { append(d, delivery{number: 3}).duplicates(3) }), `"key-0000000003" was not written by this run`)
}

func TestRecordCountsAsVisibleOnceLastStableOffsetPassesIt(t *testing.T) {
	c := deliveries{{number: 0, offset: 4}, {number: 1, partition: 1, offset: 7}}
	reading := func(second, first, other int64) stableAt {
		return stableAt{at: time.Unix(second, 0), bounds: map[int32]kafkaadmin.Bounds{0: {Stable: first}, 1: {Stable: other}}}
	}
	readings := []stableAt{reading(1, 0, 9), reading(2, 6, 7), reading(3, 6, 8), reading(4, 7, 9)}

	at, err := c.visibleAt(readings)
	require.NoError(t, err)
	require.Equal(t, time.Unix(3, 0), at)

	_, err = c.visibleAt(readings[:2])
	require.Error(t, err)
}
