package evidence

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

const storedCheckpoints = `dsc1{"group":"g","topics":[{"name":"a-delay","id":"AQAAAAAAAAAAAAAAAAAAAA==","offsets":{"0":17,"3":950},"held":[3],"metadata":{"0":"ds3.x"}}]}`

var storedCommits = strings.TrimSuffix(storedCheckpoints, "}]}") + `,"commits":{"0":{"epoch":0,"drained":true},"3":{"metadata":"ds1.y","epoch":-1}}}]}`

func TestCheckpointFormatIsStable(t *testing.T) {
	all := []Checkpoint{
		{Topic: "a-delay", TopicID: topicID, Offset: 17, Metadata: "ds3.x"},
		{Topic: "a-delay", Partition: 3, TopicID: topicID, Offset: 950, Held: true},
	}
	require.Equal(t, [][]byte{[]byte(storedCheckpoints)}, EncodeCheckpoints("g", all))
	require.ElementsMatch(t, all, DecodeCheckpoints("g", []byte(storedCheckpoints)))
	require.Empty(t, DecodeCheckpoints("another", []byte(storedCheckpoints)))

	all[0].Commit = "ds3.x"
	all[0].Epoch = offset.EpochOf(0)
	all[0].Drained = true
	all[1].Commit = "ds1.y"
	require.Equal(t, [][]byte{[]byte(storedCommits)}, EncodeCheckpoints("g", all))
	require.ElementsMatch(t, all, DecodeCheckpoints("g", []byte(storedCommits)))

	all[0].StateTopic = "pauses"
	all[1].StateTopic = "pauses"
	withStateTopic := []byte(strings.TrimSuffix(storedCommits, "}") + `,"state_topic":"pauses"}`)
	require.Equal(t, [][]byte{withStateTopic}, EncodeCheckpoints("g", all))
	require.ElementsMatch(t, all, DecodeCheckpoints("g", withStateTopic))
}

func TestManyCheckpointsFitProgressRecords(t *testing.T) {
	var all, decoded []Checkpoint
	for i := range 1000 {
		commit := strings.Repeat("m", 1+i/990*32766)
		all = append(all, Checkpoint{
			Topic: fmt.Sprintf("%0249d", i), Partition: math.MaxInt32, TopicID: topicID, Offset: math.MaxInt64, Held: true,
			Metadata: strings.Repeat(commit, i%2), Commit: commit, Epoch: offset.EpochOf(1 << 30), Drained: true,
		})
	}
	group := strings.Repeat("g", 1000)
	for _, value := range EncodeCheckpoints(group, all) {
		require.LessOrEqual(t, len(value), 63<<10, "the lowest forward.max_request_size is 64 KiB")
		decoded = append(decoded, DecodeCheckpoints(group, value)...)
	}
	require.Equal(t, all, decoded)
}

func FuzzDecodeCheckpoints(f *testing.F) {
	f.Add([]byte(storedCommits))
	f.Add([]byte(storedCheckpoints))
	f.Add([]byte(`dsc1{"group":"g","topics":[{"id":"AQ==","offsets":{"0":1}}]}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, c := range DecodeCheckpoints("g", value) {
			require.GreaterOrEqual(t, c.Offset, int64(0))
			again := EncodeCheckpoints("g", []Checkpoint{c})
			require.Equal(t, []Checkpoint{c}, DecodeCheckpoints("g", again[0]))
		}
	})
}
