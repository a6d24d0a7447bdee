package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wall"
)

// devDirectory is a data directory of "scheduler dev".
type devDirectory string

func (d devDirectory) config() string { return filepath.Join(string(d), "dev-config.yaml") }

func (d devDirectory) setClock(t *testing.T, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(string(d), "test-clock"), []byte(text), 0o600))
}

// clockCommand returns a command with -c that calls run.
func clockCommand(run func()) *cobra.Command {
	c := &cobra.Command{Use: "work", Run: func(*cobra.Command, []string) { run() }}
	ConfigFlags(c)
	return c
}

func executeBelowRoot(t *testing.T, c *cobra.Command, args ...string) (code int, stderr string) {
	t.Helper()
	var out strings.Builder
	root := Root(&cobra.Command{Use: "scheduler"})
	root.AddCommand(c)
	root.SetErr(&out)
	code = Execute(t.Context(), root, append([]string{c.Name()}, args...), &out)
	return code, out.String()
}

func TestCommandFollowsTheTestClockWhileItRuns(t *testing.T) {
	dev := devDirectory(t.TempDir())
	var seen []time.Duration
	c := clockCommand(func() {
		require.Zero(t, wall.Offset(), "the file does not exist yet")
		for _, text := range []string{"0\n", "60000\n", "120000\n", "damaged", "damaged"} {
			dev.setClock(t, text)
			seen = append(seen, wall.Offset())
		}
	})

	code, stderr := executeBelowRoot(t, c, "-c", dev.config())

	require.Equal(t, ExitOK, code)
	require.Equal(t, []time.Duration{0, time.Minute, 2 * time.Minute, 2 * time.Minute, 2 * time.Minute}, seen)
	require.Regexp(t, `^note: using the test clock, which is 1 min ahead\nwarning: read the test clock: .*damaged.*its last offset, 2 min\n$`, stderr)
	require.Zero(t, wall.Offset())
}

func TestTimeFlagCountsFromTheTestClockOfTheEnvironmentsFile(t *testing.T) {
	dev := devDirectory(t.TempDir())
	dev.setClock(t, "2592000000\n")
	t.Setenv(fileVariable, dev.config())
	c := clockCommand(func() {})
	var at string
	TimeVar(c, &at, "at", "")

	code, _ := executeBelowRoot(t, c, "--at", "10:00")

	require.Equal(t, ExitOK, code)
	parsed, err := time.Parse(time.RFC3339, at)
	require.NoError(t, err)
	require.Greater(t, time.Until(parsed), 29*24*time.Hour)
}

func TestWhichCommandsRunWithATestClock(t *testing.T) {
	for name, tc := range map[string]struct {
		clock, refusal string
		machineOnly    bool
	}{
		"service, no test clock": {machineOnly: true},
		"damaged file":           {clock: "soon\n", refusal: "must be a number of milliseconds"},
		"service, clock unmoved": {clock: "0\n", machineOnly: true},
		"service, clock moved":   {clock: "60000\n", machineOnly: true, refusal: `whose clock is 1 min ahead, but "scheduler work" runs only on the machine's clock`},
	} {
		t.Run(name, func(t *testing.T) {
			dev := devDirectory(t.TempDir())
			if tc.clock != "" {
				dev.setClock(t, tc.clock)
			}
			c := clockCommand(func() {
				require.Empty(t, tc.refusal)
				dev.setClock(t, "60000\n")
				require.Zero(t, wall.Offset())
			})
			if tc.machineOnly {
				MachineClockOnly(c)
			}

			code, stderr := executeBelowRoot(t, c, "-c", dev.config())

			if tc.refusal == "" {
				require.Equal(t, ExitOK, code)
				require.Empty(t, stderr)
				return
			}
			require.Equal(t, ExitUsage, code)
			require.Contains(t, stderr, tc.refusal)
		})
	}
}
