package inspect

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/sourcelog"
)

func TestCarriedCopyWithOtherTopicIDLeavesOriginalPending(t *testing.T) {
	id := offset.TopicID{1}
	for writtenTo, want := range map[offset.TopicID][]int64{id: nil, {2}: {4}} {
		var u uncancelled[bool]
		u.add(4, sourcelog.Name{}, true)
		rec := &delay.Record{Offset: 9, Headers: delay.CopyOf(&delay.Record{Offset: 4}, writtenTo).Headers}
		u.apply(new(sourcelog.Reader{TopicID: id}.EffectOf(rec)))
		require.Equal(t, want, slices.Collect(maps.Keys(u.records)))
	}
}
