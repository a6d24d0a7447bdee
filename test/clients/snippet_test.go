//go:build clients

package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

// These paths are relative to this directory.
const (
	root      = "../.."
	installed = root + "/.cache/clients"
	readme    = root + "/README.md"
	producers = root + "/docs/guides/producers.md"
	consumers = root + "/docs/guides/retries.md"
)

// snippet is one fenced block of a document.
type snippet struct{ file, language, text string }

// whole reports whether the snippet is a complete program. A Go or JavaScript snippet may be a fragment.
func (s snippet) whole() bool {
	start := map[string]string{"go": "package main\n", "js": "import "}
	return strings.HasPrefix(s.text, start[s.language])
}

// example returns a file of examples/.
func example(t *testing.T, language, name string) snippet {
	t.Helper()
	file := root + "/examples/" + name
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return snippet{file, language, string(text)}
}

// runnable maps a code block's language to the command that runs it. Other languages are not run.
var runnable = map[string]func(t *testing.T, dir, text string) *exec.Cmd{
	"sh": func(t *testing.T, dir, text string) *exec.Cmd {
		return exec.Command("bash", "-eu", "-o", "pipefail", write(t, dir, "example.sh", text))
	},
	"python": func(t *testing.T, dir, text string) *exec.Cmd {
		return python(t, write(t, dir, "example.py", text))
	},
	"go": func(t *testing.T, dir, text string) *exec.Cmd {
		cmd := exec.Command("go", "run", write(t, dir, "main.go", text))
		cmd.Dir = path(t, root) // Imports resolve through the repository's go.mod.
		return cmd
	},
	"js": func(t *testing.T, dir, text string) *exec.Cmd {
		require.NoError(t, os.Symlink(path(t, installed+"/node/node_modules"), filepath.Join(dir, "node_modules")))
		return exec.Command("node", write(t, dir, "orders.mjs", text))
	},
}

// java runs a source file with the jars in libs.
func java(t *testing.T, dir, file string, args ...string) *exec.Cmd {
	t.Helper()
	jars, err := testkafka.ClientJars()
	require.NoError(t, err)
	libs := filepath.Join(dir, "libs")
	require.NoError(t, os.MkdirAll(libs, 0o755))
	for _, jar := range jars {
		require.NoError(t, os.Symlink(jar, filepath.Join(libs, filepath.Base(jar))))
	}
	return exec.Command("java", append([]string{"-XX:TieredStopAtLevel=1", "-cp", "libs/*", filepath.Base(file)}, args...)...)
}

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	file := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func path(t *testing.T, relative string) string {
	t.Helper()
	p, err := filepath.Abs(relative)
	require.NoError(t, err)
	_, err = os.Stat(p)
	require.NoError(t, err, "run make test-clients, which installs it")
	return p
}

var fenced = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$")

// blocks are the fenced blocks of a document.
func blocks(t *testing.T, file string) (all []snippet) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, b := range fenced.FindAllStringSubmatch(string(text), -1) {
		all = append(all, snippet{file, b[1], b[2]})
	}
	return all
}

// programs returns the runnable code blocks of the README and the producers' guide, and the producers among the example files.
func programs(t *testing.T) (all []snippet) {
	t.Helper()
	for file, want := range map[string][]string{
		readme:    {"sh"},
		producers: {"sh"},
	} {
		var languages []string
		for _, b := range blocks(t, file) {
			if runnable[b.language] != nil && b.whole() {
				languages, all = append(languages, b.language), append(all, b)
			}
		}
		require.Equal(t, want, languages, "the programs in %s", file)
	}
	return append(all,
		example(t, "go", "franz-go/orders.go"), example(t, "js", "node/orders.mjs"),
		pythonExample(t, "orders.py"), pythonExample(t, "reports.py"))
}

// smallestConfig returns one scheduler.yaml for all the examples' topics.
func smallestConfig(t *testing.T) string {
	t.Helper()
	return `kafka: {brokers: [localhost:9092]}
group: {id: orders-scheduler}
sources:
  - {topics: ["*-delay"], names: key}
  - {topics: ["*-retry"], retry: {}}
`
}

// outcome is how a program ended.
type outcome struct {
	name   string
	output string
	err    error
}

// patience is the timeout of a program, which compiles and starts beside all others on a busy machine.
const patience = 3 * time.Minute

// launch starts a command in dir, and sends its outcome to done.
func launch(t *testing.T, name, dir string, cmd *exec.Cmd, done chan<- outcome) {
	t.Helper()
	if cmd.Dir == "" {
		cmd.Dir = dir
	}
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	require.NoError(t, cmd.Start(), name)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() }) // on timeout
	go func() {
		defer cancel()
		err := cmd.Wait()
		stop()
		done <- outcome{name, output.String(), err}
	}()
}
