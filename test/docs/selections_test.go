package docs

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// go test passes if -run selects nothing, so a renamed test would silently leave CI.
func TestMakefileAndCIScriptNameOnlyExistingTests(t *testing.T) {
	repo := load(t, os.DirFS("../.."))
	selection := regexp.MustCompile(`(?:RUN=|-run )'?\^?([A-Z][\w|]+)`)
	for _, name := range []string{".ci/run", "Makefile"} {
		text, err := os.ReadFile("../../" + name)
		require.NoError(t, err)
		found := selection.FindAllStringSubmatch(string(text), -1)
		require.NotEmpty(t, found, name)
		for _, m := range found {
			for part := range strings.SplitSeq(m[1], "|") {
				selects := func(test string) bool { return strings.Contains(test, part) }
				require.True(t, slices.ContainsFunc(repo.tests[""], selects), "%s selects %q, which no test's name contains", name, part)
			}
		}
	}
}
