package typo

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithinCountsEachKindOfTypoOnce(t *testing.T) {
	for given, typos := range map[string]int{"delay": 0, "dela": 1, "dellay": 1, "delai": 1, "dealy": 1, "edlya": 2, "dl": 3, "": 5} {
		require.Equal(t, typos, Distance(given, "delay"), given)
		require.Equal(t, typos, Distance("delay", given), given)
		require.True(t, Within(given, "delay", typos), given)
		require.False(t, Within(given, "delay", typos-1), given)
	}
}

func TestOnlyTextLongerThanANameIsNotCompared(t *testing.T) {
	name := strings.Repeat("a", maxLength)
	require.Equal(t, 1, Distance(name[1:], name))
	require.Equal(t, maxLength+1, Distance(name, name+"a"))
}
