package tutorial

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The follower takes some steps from a page's prose. This test needs no broker, so a reworded phrase already fails in `make test`.
func TestPagesHaveThePhrasesThatTheFollowerActsOn(t *testing.T) {
	require.Contains(t, readPage(t, "docs/guides/dlq-service.md"), hasty)
	tutorial := readPage(t, "docs/start/tutorial.md")
	require.Len(t, stopped.FindAllString(tutorial, -1), 2)
	require.Regexp(t, consoleLink, tutorial)
	require.NotEmpty(t, readmeSteps(t))
}
