//go:build compat

package compat

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// outputs are the commands whose output scripts parse. TOPIC is the deployment's name. They change nothing.
var outputs = []string{
	"check --all -o json -c FILE",
	"explain TOPIC-retry/0/0 -o json -c FILE",
	"health --url URL -o json -c FILE",
	"history report -o json -c FILE", // The key is a schedule's name.
	"offsets show -o json -c FILE",
	"stages TOPIC -o json -c FILE",
	"topics plan --topic TOPIC -o json -c FILE",
	"topics acls --principal User:scheduler -o json -c FILE",
	"version -o json",
	"dlq replay TOPIC-dlq --dry-run -o json -c FILE",
	"dlq export -o csv -c FILE",
	"dlq groups -o csv -c FILE",
	"dlq list -o csv -c FILE",
	"dlq replays -o csv -c FILE",
	"dlq stats -o csv -c FILE",
	"pending list -o json -c FILE",
	"pending list -o csv -c FILE",
	"pending stats -o json -c FILE",
	"pending stats -o csv -c FILE",
	"pending cancel --name order-1 --dry-run -o json -c FILE",
	"pending cancel --key named --dry-run -o json -c FILE", // A cancel by key also searches the schedules.
	"pending reschedule --name order-1 --delay 2h --dry-run -o json -c FILE",
	"pending release --name order-1 --dry-run -o json -c FILE",
	"schedules list -o json -c FILE",
	"schedules show report -o json -c FILE",
	"schedules pause report --dry-run -o json -c FILE",
	"schedules set other --target TOPIC --cron @daily --zone EST --dry-run -o json -c FILE", // The zone gets a warning.
}

// isPauseWarning matches the warning that a producer can end a pause, which no longer holds. Other changes keep the field.
func isPauseWarning(fact string) bool {
	return strings.HasPrefix(fact, "schedules pause ") && strings.Contains(fact, " .warnings")
}

// printed lists the JSON fields or the numbered CSV columns of a command's output.
func (e exercised) printed(t *testing.T, v version, command string) []string {
	args := strings.Fields(command)
	for i := range args {
		args[i] = strings.NewReplacer("TOPIC", e.name, "FILE", e.config, "URL", "http://"+e.addr).Replace(args[i])
	}
	text := v.run(t, args...)
	if !slices.Contains(args, "csv") {
		return fields(command+" ", decode[any](t, text))
	}
	first, _, _ := strings.Cut(text, "\n")
	var facts []string
	for i, column := range strings.Split(strings.TrimSpace(first), ",") {
		facts = append(facts, fmt.Sprintf("%s column %d: %s", command, i+1, column))
	}
	return facts
}

func compareCommands(t *testing.T, release version, was, is exercised) {
	for _, command := range outputs {
		// A command leaves out what a slow broker does not tell it in time, and may add a warning.
		await(t, "changed or removed since the release", "", func() string {
			kept := slices.DeleteFunc(withoutRemoved(withoutDegraded(was.printed(t, release, command))), isPauseWarning)
			return missing(kept, is.printed(t, current, command))
		})
	}
}

// compareThroughOldServer runs the commands that use a route or a parameter which the release's server may lack.
func compareThroughOldServer(t *testing.T, release version, was exercised) {
	server := "--server=http://" + was.addr
	exported := func(v version) (facts []string) {
		for line := range strings.Lines(was.cli(v, "dlq", "export", "--records", server)) {
			facts = append(facts, contents("", decode[any](t, line))...)
		}
		return facts
	}
	requireKept(t, exported(release), exported(current))
	was.requireSameAnswer(release, "dlq", "replays", "show", was.replay, server)
}

// Many fields appear only in states that no test here produces, so their names are compared in the source.
func TestAPIKeepsJSONFields(t *testing.T) {
	t.Parallel()
	names := func(v version) (all []string) {
		require.NoError(t, fs.WalkDir(os.DirFS(v.dir), ".", func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case slices.Contains([]string{".cache", ".git", "bench", "examples", "test"}, path) && entry.IsDir():
				return fs.SkipDir
			case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
				all = append(all, submatches(`json:"(\w+)`, v.file(t, path), "")...)
			}
			return nil
		}))
		return all
	}
	requireKept(t, withoutRemoved(names(needReleases(t, lastRelease)[0])), names(current))
}
