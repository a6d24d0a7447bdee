package forward

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestRecycledSlicesKeepNoRecordsAndAreNotShared(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var batches [4][]delay.Outgoing
	for range 1000 {
		owner := random.IntN(len(batches))
		records := batches[owner]
		if random.IntN(3) == 0 {
			Recycle(records)
			records = nil
		}
		before, n := len(records), len(records)+1+random.IntN(40)
		records = growRecords(records, n)
		require.Len(t, records, before)
		require.GreaterOrEqual(t, cap(records), n)
		require.Less(t, cap(records), 4*n)
		require.False(t, slices.ContainsFunc(records, func(o delay.Outgoing) bool { return o.Tag != owner }))
		require.False(t, slices.ContainsFunc(records[before:cap(records)], func(o delay.Outgoing) bool { return o.Tag != nil }))
		for len(records) < n {
			records = append(records, delay.Outgoing{Tag: owner})
		}
		batches[owner] = records
	}
}
