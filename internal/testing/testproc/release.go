package testproc

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Release is a released version of the scheduler and its git commit.
type Release struct{ Version, Commit string }

// Releases lists every release, oldest first. test/compat runs the last one, and has recordings of the others.
var Releases = []Release{
	{"0.1.0", "017c4923b76b85e0b59bdafa63bbdc57658cdf7e"},
	{"0.2.0", "9de9c62bf09bd91dfba4a40f8b8361517bae0671"},
	{"0.3.0", "06614575a8995e20dd40ce94186ade1d110c1cfa"},
	{"0.4.0", "3499484d731743c17d45c4b52694be622a9d2ef5"},
	{"0.5.0", "6f69a9b274309d5b013f947e33dd57f14ba08c5b"},
	{"0.6.0", "6debfd87f6c0778d36be829debd81a36ecbbc9cc"},
	{"0.7.0", "39bb31bdbb6b9c449a1818089396b8146a5d53be"},
	{"0.8.0", "900d850a84b3a66d6055cbcf4ff3965e624daf34"},
	{"0.9.0", "c5004e6a14baa30ad3c7a3e714e06b4519f90e67"},
	{"1.0.0", "feb1a071d8a1f759c9943bab03c56635c277c60d"},
	{"1.1.0", "823c97bc6396df39c37271bb0f6b891a6e55f02e"},
	{"1.2.0", "e7212fd483e355fbb744f32475bd18a0b10c2aaa"},
}

// Build extracts the release from the git history and builds its scheduler. It returns the source
// tree and the binary.
func (r Release) Build(ctx context.Context) (dir, binary string, err error) {
	root, err := repositoryRoot()
	if err != nil {
		return "", "", err
	}
	unlock, err := lock("release-" + r.Version)
	if err != nil {
		return "", "", err
	}
	defer unlock()
	dir = filepath.Join(root, ".cache", "compat", r.Commit[:7])
	if _, err := os.Stat(dir); err != nil {
		if err := extract(ctx, root, r.Commit, dir); err != nil {
			return "", "", err
		}
	}
	binary = filepath.Join(dir, "bin", "scheduler-"+r.Version)
	if _, err := os.Stat(binary); err == nil {
		return dir, binary, nil
	}
	return dir, binary, runIn(ctx, dir, "go", "build", "-buildvcs=false", "-ldflags=-w", "-o", binary, "./cmd/scheduler")
}

// extract writes a commit of the repository at root to a new directory.
func extract(ctx context.Context, root, commit, dir string) error {
	if err := runIn(ctx, root, "git", "cat-file", "-e", commit); err != nil {
		return fmt.Errorf("find release %.7s in git history (in a shallow clone, run `git fetch --unshallow`): %w", commit, err)
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	// Extract to a temporary directory and rename it, so that an interrupted run leaves no partial tree.
	partial, err := os.MkdirTemp(filepath.Dir(dir), "partial-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(partial) }()
	archive := filepath.Join(partial, "release.tar")
	// Leave out test files, or `make fuzz` would run the old release's fuzz tests too.
	if err := runIn(ctx, root, "git", "archive", "--prefix=tree/", "-o", archive, commit, ".", ":!*_test.go"); err != nil {
		return err
	}
	if err := runIn(ctx, partial, "tar", "-xf", archive); err != nil {
		return err
	}
	return os.Rename(filepath.Join(partial, "tree"), dir)
}

func runIn(ctx context.Context, dir, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, out)
	}
	return nil
}
