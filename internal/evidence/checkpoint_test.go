package evidence

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const storedCheckpoints = `dsc1{"group":"g","topics":[{"name":"a-delay","id":"AQAAAAAAAAAAAAAAAAAAAA==","offsets":{"0":17,"3":950},"held":[3],"metadata":{"0":"ds3.x"}}]}`

func TestCheckpointFormatIsStable(t *testing.T) {
	all := []Checkpoint{{"a-delay", 0, topicID, 17, false, "ds3.x", false}, {"a-delay", 3, topicID, 950, true, "", false}}
	require.Equal(t, [][]byte{[]byte(storedCheckpoints)}, EncodeCheckpoints("g", all))
	require.ElementsMatch(t, all, DecodeCheckpoints("g", []byte(storedCheckpoints)))
	require.Empty(t, DecodeCheckpoints("another", []byte(storedCheckpoints)))
}

func TestManyCheckpointsFitProgressRecords(t *testing.T) {
	var all, decoded []Checkpoint
	for i := range 1000 {
		all = append(all, Checkpoint{fmt.Sprintf("%0249d", i), math.MaxInt32, topicID, math.MaxInt64, true, strings.Repeat("m", i/990*32767), false})
	}
	group := strings.Repeat("g", 1000)
	for _, value := range EncodeCheckpoints(group, all) {
		require.LessOrEqual(t, len(value), 63<<10, "the lowest forward.max_request_size is 64 KiB")
		decoded = append(decoded, DecodeCheckpoints(group, value)...)
	}
	require.Equal(t, all, decoded)
}

func FuzzDecodeCheckpoints(f *testing.F) {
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
