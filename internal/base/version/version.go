// Package version finds the version of the program and of a source tree. It has no state.
//
// A version has the form that the go command gives to a module: the tag of a release, or a
// pseudo-version with the commit's time and hash, which is never for a version below Release. Uncommitted changes add "+dirty".
package version

import (
	"context"
	_ "embed"
	"fmt"
	"os/exec"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Release is the version that this source will be released as. "make set-version" changes it.
const Release = "1.3.0"

// Unknown is the version of a source tree that has no record of its commit.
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
	// pseudo splits a pseudo-version into major.minor.patch and its end: time, hash and any "+dirty".
	pseudo = regexp.MustCompile(`^v(\d+\.\d+\.\d+)-(?:.*\.)?(\d{14}-[0-9a-f]{12}(?:\+dirty)?)$`)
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
	if info, ok := debug.ReadBuildInfo(); ok {
		return ofModule(info.Main.Version)
	}
	return ofModule("")
}

// ofModule converts the version that the go command gives to the module. That knows only tags, which a clone may lack, so a
// pseudo-version is raised to Release.
func ofModule(v string) string {
	if !strings.HasPrefix(v, "v") || v == "v0.0.0" { // The latter is the placeholder for a replaced module.
		return "v" + Release + "-" + Unknown
	}
	parts := pseudo.FindStringSubmatch(v)
	if parts == nil || slices.Compare(numbers(parts[1]), numbers(Release)) >= 0 {
		return v
	}
	return "v" + Release + "-0." + parts[2]
}

// numbers splits major.minor.patch.
func numbers(v string) (list []int) {
	for digits := range strings.SplitSeq(v, ".") {
		n, _ := strconv.Atoi(digits) // An overflow gives the largest number, which keeps the order.
		list = append(list, n)
	}
	return list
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

// ofCommit converts a commitLine to a version.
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
	return ofModule(moduleVersion(commit[3], revision)), true
}

// moduleVersion converts the output of git describe as the go command would: https://go.dev/ref/mod#pseudo-versions.
func moduleVersion(description, revision string) string {
	tag := described.FindStringSubmatch(description)
	if tag == nil {
		return "v0.0.0-" + revision
	}
	minor := tag[1]
	patch := tag[2]
	prerelease := tag[3]
	distance := tag[4]
	switch {
	case distance == "":
		return description
	case prerelease != "":
		return minor + "." + patch + prerelease + ".0." + revision
	}
	n, err := strconv.ParseUint(patch, 10, 32)
	if err != nil {
		return "v0.0.0-" + revision
	}
	return fmt.Sprintf("%s.%d-0.%s", minor, n+1, revision)
}
