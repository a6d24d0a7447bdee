//go:build compat

package compat

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// mortalConsumer returns the command line of a consumer of test/clients, with the version's library.
func (v version) mortalConsumer(t *testing.T, language string) []string {
	programs := filepath.Join(current.dir, "test/clients/testdata")
	if language == "python" {
		python := filepath.Join(current.dir, ".cache/clients/venv/bin/python")
		return []string{"env", "PYTHONPATH=" + filepath.Join(v.dir, "clients/python/src"), python, "-B", filepath.Join(programs, "mortal.py")}
	}
	binary := filepath.Join(t.TempDir(), "mortal")
	_, err := output(v.dir, "go", "build", "-o", binary, filepath.Join(programs, "mortal/main.go"))
	require.NoError(t, err)
	return []string{binary}
}

// The test is not parallel, because it compiles.
func TestCrashCountsSurviveUpgradeAndRollback(t *testing.T) {
	for _, release := range needReleases(t, since("0.5.0")) {
		t.Run(release.name, func(t *testing.T) { continueAfterCrashes(t, release) })
	}
}

func continueAfterCrashes(t *testing.T, release version) {
	for language, counting := range map[string]string{"go": `{"MaxCrashes": 2}`, "python": `{"max_crashes": 2}`} {
		t.Run(language, func(t *testing.T) {
			d := release.deploy(t, 1, "")
			broker, topic := d.broker, d.name
			group := "billing-" + topic[max(0, len(topic)-8):]
			broker.CreateTopic(topic+"-"+group+"-redelivery", 1, nil)
			for key := range strings.FieldsSeq("a b c d e f") {
				d.produce(&kgo.Record{Topic: topic, Key: []byte(key)})
			}
			committed := func() int64 { return testkafka.Committed(t, broker, group, topic)[0].Offset }
			// run returns the keys that a consumer handles before it dies or has committed all.
			run := func(program []string) []string {
				cmd := exec.Command(program[0], program[1:]...)
				cmd.Args = append(cmd.Args, broker.Addrs()[0], topic, group, counting)
				cmd.Env = []string{"FATAL_KEY=d"}
				p := testproc.Run(t, cmd)
				await(t, "the consumer's end", true, func() bool { return !p.Running() || committed() == 6 })
				if p.Running() {
					require.NoError(t, p.Stop(syscall.SIGTERM, time.Minute))
				}
				return submatches(`handled (\w)\.`, p.Output(), "")
			}

			upgraded := current.mortalConsumer(t, language)
			last := upgraded
			// Each run adds to the count of the one before.
			d.stored(release, func() {
				released := release.mortalConsumer(t, language)
				second := released
				if lastRelease(release) {
					second, last = upgraded, released
				}
				for _, program := range [][]string{released, second, released} {
					run(program)
				}
			})
			run(upgraded)
			require.Equal(t, []string{"e", "f"}, run(last))
			require.Equal(t, "d", string(testkafka.ReadAll(t, broker, topic+"-dlq", 1, timeout)[0].Key))
		})
	}
}
