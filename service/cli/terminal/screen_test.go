package terminal

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRedrawTruncatesPageToTerminalSize(t *testing.T) {
	require.Equal(t, "\x1b[Ha\x1b[K\nb\x1b[K\n\x1b[J", screen("a\nb\n", 0, 0))
	require.Equal(t, "\x1b[H0123456789ab...\x1b[K\n(3 more lines)\x1b[K\n\x1b[J", screen("0123456789abcdefgh\nb\nc\nd\n", 16, 3))
}
