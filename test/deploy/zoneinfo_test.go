package deploy

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// imageZones runs the Dockerfile's step for zone files on a builder that has the given ones. It returns the image's, by name.
func imageZones(t *testing.T, builder fstest.MapFS) map[string]string {
	t.Helper()
	dockerfile := file(t, "Dockerfile")
	step := regexp.MustCompile(`(?m)^RUN (.*) /usr/share/zoneinfo (\S+)$`).FindStringSubmatch(dockerfile)
	require.NotNil(t, step, "no step copies the builder's zone files")
	require.Contains(t, dockerfile, "\nCOPY --from=build "+step[2]+" /usr/share/zoneinfo\n", "Go looks for them there")
	from := filepath.Join(t.TempDir(), "builder")
	to := filepath.Join(t.TempDir(), "image")
	if builder != nil {
		require.NoError(t, os.CopyFS(from, builder))
	}
	cmd := exec.Command("sh", "-c", step[1]+` "$0" "$1"`, from, to)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)

	zones := map[string]string{}
	image := os.DirFS(to)
	require.NoError(t, fs.WalkDir(image, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(image, name)
		zones[name] = string(content)
		return err
	}))
	return zones
}

func zoneFiles(version string) fstest.MapFS {
	index := "# version " + version + "\nZ America/Vancouver -7 - MST\nZ Asia/Missing 9 - JST\n" +
		"L America/Vancouver Canada/Pacific\nL America/Vancouver Canada/Linked\n"
	return fstest.MapFS{
		"tzdata.zi":               {Data: []byte(index)},
		"America/Vancouver":       {Data: []byte("rules")},
		"Canada/Linked":           {Data: []byte("../America/Vancouver"), Mode: fs.ModeSymlink},
		"localtime":               {Data: []byte("missing"), Mode: fs.ModeSymlink},
		"right/America/Vancouver": {Data: []byte("with leap seconds")},
	}
}

func TestF163ImageHasBuildersZoneFilesIfTheyAreNewer(t *testing.T) {
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	require.NoError(t, err)
	update, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(goroot)), "lib/time/update.bash"))
	require.NoError(t, err)
	embedded := string(regexp.MustCompile(`(?m)^DATA=(\d{4}[a-z])$`).FindSubmatch(update)[1])

	for _, version := range []string{embedded[:4] + "z", "2999a"} {
		builder := zoneFiles(version)
		require.Equal(t, map[string]string{
			"tzdata.zi": string(builder["tzdata.zi"].Data), "America/Vancouver": "rules", "Canada/Linked": "rules",
			"Canada/Pacific": "rules", // The builder lacks this file, and the binary's own would have the old rules.
		}, imageZones(t, builder), version)
	}
	for _, version := range []string{"2020z", embedded, "unknown"} {
		require.Empty(t, imageZones(t, zoneFiles(version)), version)
	}
	require.Empty(t, imageZones(t, nil), "a builder without zone files")
}
