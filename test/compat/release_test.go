//go:build compat

package compat

import (
	"bytes"
	"cmp"
	"context"
	goflag "flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/internal/testing/testproc"
)

var record = goflag.String("record", "", "record what this release stores, such as 1.1.0, in place of testing the others")

// version is a source tree and the scheduler built from it.
type version struct {
	name, dir, binary string // A recorded release is built only to record it.
	rank              int    // index in testproc.Releases; the current source tree ranks last
	recorded          bool   // its data is in testdata/stored
	predicts          bool   // it runs without the progress topic
}

// TestMain sets these variables.
var (
	built   version // the last release, or the one to record
	current version
)

func (v version) commit() string { return testproc.Releases[v.rank].Commit }

// predicting returns the release with its progress topic turned off. No release after 1.1.0 allows that.
func (v version) predicting() version {
	v.predicts = true
	return v
}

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

// lastRelease is the only one that runs. It may read what the current version wrote, and share a group with it.
func lastRelease(v version) bool { return v.rank == len(testproc.Releases)-1 && !v.recorded }

// needReleases returns the releases that a test is about: the last one, and those that have a recording for the test.
func needReleases(t *testing.T, about releaseFilter) (found []version) {
	t.Helper()
	if *record != "" && !about(built) {
		t.Skip("the test is not about the data of " + *record)
	}
	for rank, r := range testproc.Releases[:len(testproc.Releases)-1] {
		v := version{name: r.Version, rank: rank, recorded: true}
		if *record != "" || !about(v) {
			continue
		}
		if _, err := os.Stat(v.recordings(t)); err == nil {
			found = append(found, v)
		} else if len(found) == 0 { // A later release needs a recording only if it stores something else.
			t.Fatalf("%v: run make record-compat RELEASE=%s RUN=%s", err, v.name, t.Name())
		}
	}
	if about(built) {
		found = append(found, built)
	}
	if len(found) == 0 {
		t.Fatal("the test's filter matches no release")
	}
	return found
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

// orCurrent returns v for a step after stored, or the current version if v is only a recording.
func (v version) orCurrent() version {
	if v.recorded {
		return current
	}
	return v
}

func older(from, to version) version {
	if from.rank < to.rank {
		return from
	}
	return to
}

func TestMain(m *testing.M) {
	testkafka.Together(12) // All at once: the longest tests mostly wait.
	goflag.Parse()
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
	built, err = buildRelease(cmp.Or(*record, testproc.Releases[len(testproc.Releases)-1].Version))
	if err != nil {
		return err
	}
	built.recorded = *record != ""
	current.name = "current"
	current.rank = len(testproc.Releases)
	current.binary, err = testproc.BuildScheduler()
	return err
}

func buildRelease(name string) (v version, err error) {
	v = version{name: name, rank: rankOf(name)}
	v.dir, v.binary, err = testproc.Releases[v.rank].Build(context.Background())
	return v, err
}

// otherRelease builds a second release for a recording. Call it only in what stored skips.
func otherRelease(t *testing.T, name string) version {
	t.Helper()
	v, err := buildRelease(name)
	require.NoError(t, err)
	return v
}

// output runs a program in dir and returns its standard output.
func output(dir, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	return outputOf(cmd)
}

func outputOf(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(cmd.Path), strings.Join(cmd.Args[1:], " "), err, out, &stderr)
	}
	return string(out), err
}
