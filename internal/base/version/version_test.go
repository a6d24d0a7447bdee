package version

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	commit   = "1798248920 66dd602f00112233445566778899aabbccddeeff "
	revision = "20261226013520-66dd602f0011"
	untagged = "v" + Release + "-0." + revision
)

func TestGitCommitIsConvertedToTagOrGoPseudoVersion(t *testing.T) {
	for describe, want := range map[string]string{
		"v1.2.3":                    "v1.2.3",
		"v1.2.3-rc.1":               "v1.2.3-rc.1",
		"v9.2.9-4-g66dd602":         "v9.2.10-0." + revision,
		"v9.2.3-rc-1-4-g66dd602":    "v9.2.3-rc-1.0." + revision,
		"v0.7.0":                    "v0.7.0",
		"v0.7.0-4-g66dd602":         untagged,
		"":                          untagged,
		"v1.2.3_final":              untagged,
		"%(describe:tags=true,...)": untagged, // An old git does not expand this placeholder.
	} {
		got, ok := ofCommit(commit + describe + "\n")
		require.True(t, ok, describe)
		require.Equal(t, want, got, describe)
	}
}

func TestGoBuildHasAtLeastTheComingReleaseUnlessItIsTagged(t *testing.T) {
	for module, want := range map[string]string{
		"v0.0.0-" + revision:                  untagged,
		"v0.0.0-" + revision + "+dirty":       untagged + "+dirty",
		"v0.7.10-0." + revision:               untagged,
		"v0.7.0-rc.1.0." + revision:           untagged,
		"v" + Release + "-rc.1.0." + revision: "v" + Release + "-rc.1.0." + revision,
		"v1.100.1-0." + revision:              "v1.100.1-0." + revision,
		"v0.7.0+dirty":                        "v0.7.0+dirty",
	} {
		require.Equal(t, want, ofModule(module), module)
	}
}

func TestProgramWithoutACommitNamesTheComingRelease(t *testing.T) {
	for _, module := range []string{"", "(devel)", "v0.0.0"} {
		require.Equal(t, "v"+Release+"-dev", ofModule(module), module)
	}
}

func setArchive(t *testing.T, text string) {
	t.Helper()
	before := archive
	archive = text
	t.Cleanup(func() { archive = before })
}

func TestVersionSetByLinkerOverridesSourceArchiveVersion(t *testing.T) {
	setArchive(t, commit+"v1.2.3")
	require.Equal(t, "v2.0.0", OfProgram("v2.0.0"))
	require.Equal(t, "v1.2.3", OfProgram(""))
	require.Equal(t, "v1.2.3", OfProgram(Unknown))
	require.Equal(t, "v1.2.3", OfSource(t.Context(), t.TempDir()))
}

func TestVersionOfGitCheckoutComesFromTagAndCommit(t *testing.T) {
	if _, ok := ofCommit(archive); ok {
		t.Skip("this is a source archive, whose version does not come from git")
	}
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	dir := t.TempDir()
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("GIT_COMMITTER_DATE", "2026-12-26T10:35:20+09:00")
	git := func(args ...string) {
		t.Helper()
		args = append([]string{"-C", dir, "-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)
		out, err := exec.CommandContext(t.Context(), "git", args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	require.Equal(t, Unknown, OfSource(t.Context(), dir))
	git("init")
	git("commit", "--allow-empty", "-m", "first")
	require.Regexp(t, `^v`+Release+`-0\.20261226013520-[0-9a-f]{12}$`, OfSource(t.Context(), dir))
	git("tag", "v9.2.3") // above Release, to which a lower pseudo-version is raised
	require.Equal(t, "v9.2.3", OfSource(t.Context(), dir))
	git("commit", "--allow-empty", "-m", "second")
	git("tag", "deployed")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "new.go"), nil, 0o600))
	require.Regexp(t, `^v9\.2\.4-0\.20261226013520-[0-9a-f]{12}\+dirty$`, OfSource(t.Context(), dir))

	copied := filepath.Join(dir, "third_party")
	require.NoError(t, os.Mkdir(copied, 0o700))
	require.Equal(t, Unknown, OfSource(t.Context(), copied))
}

func FuzzVersionIsSafeInAFileName(f *testing.F) {
	f.Add(commit + "v1.2.3-rc.1-4-g66dd602")
	f.Add(archive)
	f.Fuzz(func(t *testing.T, line string) {
		if v, ok := ofCommit(line); ok {
			require.Regexp(t, `^v\d+\.\d+\.\d+[0-9A-Za-z.-]*$`, v)
		}
	})
}
