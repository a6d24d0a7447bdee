// Package version finds the version of the program and of a source tree. It has no state.
//
// A version has the form that the go command gives to a module: the tag of a release, or a
// pseudo-version with the commit's time and hash. Uncommitted changes add "+dirty".
package version

import (
	"context"
	_ "embed"
	"fmt"
	"os/exec"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

// Unknown is the version of a build that has no record of its commit.
const Unknown = "dev"

// archive is a git log format string. In a source archive, git has replaced it with the commit's details.
//
//go:embed archive.txt
var archive string

var (
	// commitLine matches the expanded archive format: time, hash and the output of git describe.
	commitLine = regexp.MustCompile(`^(\d+) ([0-9a-f]{12})[0-9a-f]* ?(.*)$`)
	// described splits git describe output into major.minor, patch, pre-release and distance from the tag.
	described = regexp.MustCompile(`^(v\d+\.\d+)\.(\d+)(-[0-9A-Za-z.-]+?)??(-\d+-g[0-9a-f]+)?$`)
)

// OfProgram returns the version of the running program. Its argument is the version set with -ldflags, which takes precedence.
func OfProgram(linked string) string {
	if linked != "" && linked != Unknown {
		return linked
	}
	// Prefer the source archive's version: Go's build info is wrong if the archive was unpacked inside another repository.
	if v, ok := ofCommit(archive); ok {
		return v
	}
	if info, ok := debug.ReadBuildInfo(); ok && strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version
	}
	return Unknown
}

// OfSource returns the version of the source tree in dir. Unlike the go command, it also
// works in a git worktree and with -buildvcs=false.
func OfSource(ctx context.Context, dir string) string {
	if v, ok := ofCommit(archive); ok {
		return v
	}
	git := func(args ...string) string {
		cmd := exec.CommandContext(ctx, "git", args...)
		cmd.Dir = dir
		out, _ := cmd.Output() // Without git or a repository there is no output, and no version.
		return string(out)
	}
	// If dir is not the repository's root, the source was copied into another project, whose version does not apply.
	if strings.TrimSpace(git("rev-parse", "--show-prefix")) != "" {
		return Unknown
	}
	format := strings.TrimPrefix(strings.Trim(archive, "$\r\n"), "Format:")
	v, ok := ofCommit(git("-c", "log.showSignature=false", "log", "-1", "--format="+format))
	if !ok {
		return Unknown
	}
	if git("status", "--porcelain") != "" {
		v += "+dirty"
	}
	return v
}

// ofCommit converts a commitLine to a version, following https://go.dev/ref/mod#pseudo-versions.
func ofCommit(line string) (string, bool) {
	commit := commitLine.FindStringSubmatch(strings.TrimSpace(line))
	if commit == nil {
		return "", false
	}
	seconds, err := strconv.ParseInt(commit[1], 10, 64)
	if err != nil {
		return "", false
	}
	revision := time.Unix(seconds, 0).UTC().Format("20060102150405") + "-" + commit[2]
	tag := described.FindStringSubmatch(commit[3])
	if tag == nil {
		return "v0.0.0-" + revision, true
	}
	minor := tag[1]
	patch := tag[2]
	prerelease := tag[3]
	distance := tag[4]
	switch {
	case distance == "":
		return commit[3], true
	case prerelease != "":
		return minor + "." + patch + prerelease + ".0." + revision, true
	}
	n, err := strconv.ParseUint(patch, 10, 32)
	if err != nil {
		return "v0.0.0-" + revision, true
	}
	return fmt.Sprintf("%s.%d-0.%s", minor, n+1, revision), true
}
