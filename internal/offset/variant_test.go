package offset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func requireSameInEveryVariant(t *testing.T, metadata string, want *Set) {
	t.Helper()
	seen := map[string]bool{}
	for n := range MaxVariant + 1 {
		varied := Variant(metadata, n)
		got, _, err := parse(varied)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, Variant(metadata, 0), Variant(varied, 0))
		seen[varied] = true
	}
	require.Len(t, seen, MaxVariant+1)
}

func TestVariantZeroIsWhatEncodeWrites(t *testing.T) {
	for _, s := range sampleSets() {
		metadata, _ := s.encode(1 << 20)
		require.Equal(t, metadata, Variant(Variant(metadata, MaxVariant), 0))
	}
}

func TestOtherMetadataHasNoVariants(t *testing.T) {
	for _, metadata := range []string{"", Candidate, "ds1.AAAA", "ds9.AAAA", "2024-01-01"} {
		require.Equal(t, metadata, Variant(metadata, 1))
	}
}
