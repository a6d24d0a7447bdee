package typo

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithinCountsEachKindOfTypoOnce(t *testing.T) {
	for given, typos := range map[string]int{"delay": 0, "dela": 1, "dellay": 1, "delai": 1, "dealy": 1, "edlya": 2, "dl": 3, "": 5} {
		require.True(t, Within(given, "delay", typos), given)
		require.False(t, Within(given, "delay", typos-1), given)
	}
}
