//go:build compat

package compat

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/internal/testing/testproc"
)

// version is a source tree and the scheduler built from it.
type version struct {
	name, dir, binary string
	rank              int  // index in testproc.Releases; the current source tree ranks last
	predicts          bool // the current source tree, run with the progress topic turned off
}

// TestMain sets these variables.
var (
	releases   []version // those that TEST_RELEASES selects
	current    version
	predicting version
)

func rankOf(name string) int {
	rank := slices.IndexFunc(testproc.Releases, func(r testproc.Release) bool { return r.Version == name })
	if rank < 0 {
		panic(name + " is not in testproc.Releases")
	}
	return rank
}

// since reports whether v is the named release or later.
func (v version) since(name string) bool { return v.rank >= rankOf(name) }

// keepsExactProgress reports whether v uses the progress topic.
func (v version) keepsExactProgress() bool { return v.since("0.3.0") && !v.predicts }

// releaseFilter says which releases a test is about.
type releaseFilter func(version) bool

func since(name string) releaseFilter { return func(v version) bool { return v.since(name) } }

func before(name string) releaseFilter { return func(v version) bool { return !v.since(name) } }

func only(name string) releaseFilter { return func(v version) bool { return v.rank == rankOf(name) } }

func lastRelease(v version) bool { return v.rank == len(testproc.Releases)-1 }

// needReleases returns the releases that a test is about. It skips the test if TEST_RELEASES leaves them all out.
func needReleases(t *testing.T, about releaseFilter) (found []version) {
	t.Helper()
	for _, release := range releases {
		if about(release) {
			found = append(found, release)
		}
	}
	if len(found) > 0 {
		return found
	}
	if len(releases) == len(testproc.Releases) {
		t.Fatal("the test's filter matches no release")
	}
	t.Skip(testproc.EnvReleases + " leaves out the releases that this test is about")
	return nil
}

func needRelease(t *testing.T, name string) version {
	t.Helper()
	return needReleases(t, only(name))[0]
}

// eachRelease runs a test in parallel for the releases that it is about.
func eachRelease(t *testing.T, about releaseFilter, test func(t *testing.T, release version)) {
	t.Parallel()
	for _, release := range needReleases(t, about) {
		t.Run(release.name, func(t *testing.T) { t.Parallel(); test(t, release) })
	}
}

// eachMove runs a test as an upgrade from each release that it is about, and as a rollback to the last release.
func eachMove(t *testing.T, about releaseFilter, test func(t *testing.T, from, to version)) {
	eachRelease(t, about, func(t *testing.T, release version) {
		t.Run("upgrade", func(t *testing.T) { t.Parallel(); test(t, release, current) })
		if lastRelease(release) {
			t.Run("rollback", func(t *testing.T) { t.Parallel(); test(t, current, release) })
		}
	})
}

// readsCurrent reports whether v must be able to read what the current version writes.
func (v version) readsCurrent() bool { return v.rank >= len(testproc.Releases)-1 }

// orCurrent returns v for a step that reads what the current version wrote, or the current version if v is too old for that.
func (v version) orCurrent() version {
	if v.readsCurrent() {
		return v
	}
	return current
}

func older(from, to version) version {
	if from.rank < to.rank {
		return from
	}
	return to
}

func TestMain(m *testing.M) {
	testkafka.Together(12) // All at once: the longest tests mostly wait.
	if err := buildVersions(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := testkafka.Main(m)
	if err := testpostgres.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func buildVersions() (err error) {
	if current.dir, err = filepath.Abs("../.."); err != nil {
		return err
	}
	selected, err := testproc.SelectedReleases()
	if err != nil {
		return err
	}
	for _, r := range selected {
		v := version{name: r.Version, rank: rankOf(r.Version)}
		v.dir, v.binary, err = r.Build(context.Background())
		if err != nil {
			return err
		}
		releases = append(releases, v)
	}
	current.name = "current"
	current.rank = len(testproc.Releases)
	current.binary, err = testproc.BuildScheduler()
	predicting = current
	predicting.predicts = true
	return err
}

// output runs a program in dir and returns its standard output.
func output(dir, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}
