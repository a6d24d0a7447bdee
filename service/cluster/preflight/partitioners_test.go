package preflight

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckShowsEachPartitionerAndWarnsOfAWrongOne(t *testing.T) {
	for name, tt := range map[string]struct {
		target   TargetPartitioner
		severity Severity
		note     bool
		says     string
	}{
		"unreadable":            {TargetPartitioner{Name: "murmur2", Because: "it cannot be read"}, Pass, false, "murmur2, because it cannot be read"},
		"switched":              {TargetPartitioner{Name: "crc32", Because: "of keys", Proved: "crc32"}, Pass, true, "crc32, because of keys"},
		"not yet overruled":     {TargetPartitioner{Name: "murmur2", Because: "of ours", Proved: "crc32"}, Pass, false, "murmur2, because of ours"},
		"unexplained":           {TargetPartitioner{Name: "murmur2", Because: "x", Keys: 40, Unexplained: true}, Warn, false, "explains all 40"},
		"stated and unproved":   {TargetPartitioner{Name: "crc32", Keys: 1}, Pass, false, "forward.partitioner says so"},
		"stated and right":      {TargetPartitioner{Name: "crc32", Proved: "crc32"}, Pass, false, "forward.partitioner says so"},
		"stated and proved not": {TargetPartitioner{Name: "murmur2", Keys: 9, Proved: "fnv1a"}, Warn, false, "9 sampled keys prove that other producers use fnv1a"},
	} {
		j := &judge{Facts: Facts{Partitioners: []TargetPartitioner{tt.target}}}
		j.partitioners()
		require.Len(t, j.findings, 1, name)
		require.Equal(t, tt.severity, j.findings[0].Severity, name)
		require.Equal(t, tt.note, j.findings[0].Note, name)
		require.Contains(t, j.findings[0].Found, tt.says, name)
	}
}
