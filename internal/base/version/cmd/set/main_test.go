package main

import (
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/version"
	"delay-scheduler/internal/testing/testproc"
)

var repository = os.DirFS("../../../../..")

func TestEveryFileStatesTheSameVersion(t *testing.T) {
	changed, err := changes(repository, version.Release)
	require.NoError(t, err)
	require.Empty(t, slices.Sorted(maps.Keys(changed)), "run make set-version VERSION=%s", version.Release)
}

func TestVersionIsNotThatOfAnEarlierRelease(t *testing.T) {
	for _, release := range testproc.Releases {
		require.NotEqual(t, release.Version, version.Release, "run make set-version with the next version")
	}
}

func TestNewVersionChangesEveryFileAndNothingElseInIt(t *testing.T) {
	changed, err := changes(repository, "987.6.5")
	require.NoError(t, err)
	require.Len(t, changed, len(places))
	delete(changed, changelog) // It may get a section.
	for name, text := range changed {
		old, err := fs.ReadFile(repository, name)
		require.NoError(t, err)
		require.Equal(t, string(old), strings.ReplaceAll(text, "987.6.5", version.Release), name)
	}
}

func TestChangelogKeepsItsReleasedSections(t *testing.T) {
	const released = "## 1.0.0 (abcdef0)\n"
	const want = "# Changelog\n## 2.0.0 (unreleased)\n\n" + released
	require.Equal(t, want, withHeading("# Changelog\n"+released, "2.0.0"))
	require.Equal(t, want, withHeading("# Changelog\n## 1.1.0 (unreleased)\n\n"+released, "2.0.0"))
}

func TestVersionMustBeThreeNumbers(t *testing.T) {
	for _, wrong := range []string{"", "dev", "1.2", "1.02.3", "1.2.3-rc.1"} {
		_, err := changes(repository, wrong)
		require.ErrorContains(t, err, "VERSION=1.2.3", wrong)
	}
}
