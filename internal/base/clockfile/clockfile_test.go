package clockfile

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyDevsConfigurationHasAClockFile(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	config := filepath.Join(dir, "dev-config.yaml")
	require.NoError(t, os.WriteFile(config, nil, 0o600))
	link := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.Symlink(config, link))

	require.Equal(t, filepath.Join(dir, "test-clock"), Beside(config))
	require.Equal(t, filepath.Join(dir, "test-clock"), Beside(link))
	require.Empty(t, Beside(filepath.Join(dir, "scheduler.yaml")))
	require.Empty(t, Beside(""))
}

func TestReadRefusesAnythingButALineOfMilliseconds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "test-clock")
	_, err := Read(path)
	require.ErrorIs(t, err, fs.ErrNotExist)

	for _, text := range []string{"", "\n", "1500", "-1\n", "1.5\n", "30d\n", "1\n2\n", "9223372036855\n"} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err = Read(path)
		require.ErrorContains(t, err, path, "%q", text)
	}

	require.NoError(t, os.WriteFile(path, []byte("1500\n"), 0o600))
	offset, err := Read(path)
	require.NoError(t, err)
	require.Equal(t, 1500*time.Millisecond, offset)
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"0\n", "2592000000\n", "9223372036854\n", "9223372036855\n", "007\n", "+1\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if offset, ok := parse(text); ok {
			require.Equal(t, strings.TrimLeft(text, "0"), strings.TrimLeft(fmt.Sprintln(offset.Milliseconds()), "0"))
		}
	})
}
