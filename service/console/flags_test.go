package console

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// shownPackages write the errors, warnings and findings that pages show.
var shownPackages = []string{
	"service/cluster", "service/console", "service/deadletter", "service/pending", "service/pendingapi", "service/schedules",
	"service/targets", "service/verdict",
}

// notShown are the prefixes of their files whose messages reach no page.
var notShown = []string{
	"service/deadletter/alert/",
	"service/deadletter/edit.go", "service/deadletter/operations.go", "service/deadletter/scan_", // only without a store
	"service/deadletter/replay_recover.go", "service/console/letters/progress.go", // pages show a checkbox instead
	"service/deadletter/store/scope.go", // pages do not search payloads
	"service/deadletter/dlqservice/open.go",
	"service/cluster/preflight/plan.go", "service/cluster/preflight/rules.go",
}

var (
	flagInText  = regexp.MustCompile("[ (`]--[a-z]")
	commandName = regexp.MustCompile(`scheduler (check|config|dev|dlq|health|history|offsets|pending|schedules|send|status|targets|topics)\b|kafka-[a-z-]+\.sh`)
)

// A page has no flags, so "pass --scan" leaves its reader with nowhere to pass it.
func TestMessagesNameTheCommandOfEachFlag(t *testing.T) {
	root := os.DirFS("../..")
	var bare []string
	visit := func(path string, _ fs.DirEntry, err error) error {
		isCode := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
		exempt := slices.ContainsFunc(notShown, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
		if !isCode || exempt {
			return err
		}
		for _, message := range messagesOf(t, root, path) {
			if at := flagInText.FindStringIndex(message); at != nil && !commandName.MatchString(message[:at[0]]) {
				bare = append(bare, path+": "+message)
			}
		}
		return err
	}
	for _, dir := range shownPackages {
		require.NoError(t, fs.WalkDir(root, dir, visit))
	}
	require.Empty(t, strings.Join(bare, "\n"))
}

// messagesOf returns the source text of a file's literals. A concatenation counts as one.
func messagesOf(t *testing.T, root fs.FS, path string) (messages []string) {
	t.Helper()
	source, err := fs.ReadFile(root, path)
	require.NoError(t, err)
	if !flagInText.Match(source) {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	require.NoError(t, err)
	ast.Inspect(file, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.BasicLit, *ast.BinaryExpr:
			messages = append(messages, string(source[n.Pos()-file.FileStart:n.End()-file.FileStart]))
			return false
		}
		return true
	})
	return messages
}
