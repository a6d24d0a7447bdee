package docs

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A run fails if it selects no test at all. It passes if only one of several alternatives matches nothing, so a renamed
// test would silently leave CI.
func TestMakefileAndCIScriptsNameOnlyExistingTests(t *testing.T) {
	repo := load(t, os.DirFS("../.."))
	selection := regexp.MustCompile(`(?:RUN=|-run )'?(\^?[A-Z][\w|^]+)`)
	found := selection.FindAllStringSubmatch(repo.text["Makefile"]+repo.ciScripts(), -1)
	require.NotEmpty(t, found)
	for _, m := range found {
		for part := range strings.SplitSeq(m[1], "|") {
			selects := regexp.MustCompile(part).MatchString
			require.True(t, slices.ContainsFunc(repo.tests[""], selects), "%q in %s matches no test", part, m[0])
		}
	}
}

// test-models and test-integration together run ./..., which leaves out build tags and nested modules.
func TestEveryTestFileIsInATier(t *testing.T) {
	// These write files for the repository, and check nothing.
	generators := []string{"test/dialects/golden_test.go", "test/ui/screenshot_test.go"}
	buildTag := regexp.MustCompile(`^//go:build (\w+)`)
	repo := load(t, os.DirFS("../.."))
	commands := repo.ciCommands()
	for name, text := range repo.text {
		hasTests := strings.HasSuffix(name, "_test.go") && strings.Contains(text, "\nfunc Test")
		if !hasTests || slices.Contains(generators, name) {
			continue
		}
		if name == "examples/shop/shop_test.go" { // It needs the binary, so another test runs it.
			name = "test/clients/testing_go_test.go"
			text = repo.text[name]
			require.Contains(t, text, "/examples/shop")
		}
		dir := path.Dir(name)
		var needs []string
		if tag := buildTag.FindStringSubmatch(text); tag != nil && !slices.Contains([]string{"linux", "unix"}, tag[1]) {
			needs = append(needs, "-tags "+tag[1], "./"+dir)
		}
		for parent := dir; parent != "."; parent = path.Dir(parent) {
			if repo.exists(parent + "/go.mod") {
				needs = append(needs, parent)
			}
		}
		if strings.Contains(text, "\nfunc TestChaos") {
			needs = append(needs, "-run ^TestChaos", "./"+dir)
		}
		runsFile := func(command string) bool { return containsAll(command, needs) }
		require.True(t, slices.ContainsFunc(commands, runsFile), "no script in .ci runs %s: call a make target that has %q", name, needs)
	}
}

func containsAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

func (r *repository) ciScripts() string {
	var scripts strings.Builder
	for name, text := range r.text {
		if path.Dir(name) == ".ci" {
			scripts.WriteString(text)
		}
	}
	return scripts.String()
}

// ciCommands returns each call of make in the CI scripts, followed by the recipe of its target.
func (r *repository) ciCommands() (commands []string) {
	call := regexp.MustCompile(`(?m)^[^#\n]*\bmake (?:--\S+ )*([\w-]+).*`)
	for _, m := range call.FindAllStringSubmatch(r.ciScripts(), -1) {
		rule := regexp.MustCompile(`(?m)^` + m[1] + `:.*(\n\t.*)+`)
		commands = append(commands, m[0]+"\n"+rule.FindString(r.text["Makefile"]))
	}
	return commands
}
