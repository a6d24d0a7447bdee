//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// exampleFiles are the Go files that the manual links, beside examples/.
var exampleFiles = []string{"delay/example_test.go", "retry/example_test.go", "kafka/example_test.go", "kafka/delay_example_test.go"}

func TestAPIOfGoBuildsTheLastReleasesPrograms(t *testing.T) {
	release := needReleases(t, lastRelease)[0]
	programs := documentedPrograms(t, release.commit())
	require.Contains(t, programs, "docs/guides/consumers-go.md/1/main.go")
	require.Contains(t, programs, "examples/shop/shop_test.go")

	// An overlay builds them as if they were inside this module, whose dependencies are compiled already.
	dir := t.TempDir()
	replace := map[string]string{}
	var packages []string
	for name, source := range programs {
		file := filepath.Join(dir, fmt.Sprint(len(replace)))
		require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
		inside := filepath.Join(current.dir, "released", strings.Replace(name, "_test.go", "_as_source.go", 1))
		replace[inside] = file
		packages = append(packages, filepath.Dir(inside))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	mapped := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(mapped, overlay, 0o600))

	_, err = output(current.dir, "go", append([]string{"build", "-overlay", mapped}, packages...)...)
	require.NoError(t, err)
}

// documentedPrograms returns the Go source that a commit shows to users, by file name.
func documentedPrograms(t *testing.T, commit string) map[string]string {
	git := func(args ...string) string {
		out, err := output(current.dir, "git", args...)
		require.NoError(t, err)
		return out
	}
	programs := map[string]string{}
	for name := range strings.FieldsSeq(git(append([]string{"ls-tree", "-r", "--name-only", commit, "examples", "docs/guides"}, exampleFiles...)...)) {
		text := git("show", commit+":"+name)
		if path.Ext(name) == ".go" && !strings.Contains(text, `"delay-scheduler/internal/`) {
			programs[name] = strings.Replace(text, "//go:build ignore\n", "", 1)
		}
		for i, block := range strings.Split(text, "```go\n") {
			if program, _, _ := strings.Cut(block, "```"); i > 0 && strings.HasPrefix(program, "package main") {
				programs[fmt.Sprintf("%s/%d/main.go", name, i)] = program
			}
		}
	}
	return programs
}
