package command

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/clockfile"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/terminal"
)

const machineClockOnly = "machine-clock-only"

// OwnClock is the annotation of "scheduler dev", whose clock is that of its data directory, whatever file it is given.
const OwnClock = "own-clock"

// MachineClockOnly marks a command that never follows the test clock, and so refuses to run if that clock is moved.
func MachineClockOnly(c *cobra.Command) {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[machineClockOnly] = "true"
}

// testClock makes package wall follow "scheduler dev --test-clock" while a command runs with dev's configuration file.
type testClock struct {
	path    string
	stderr  io.Writer
	restore func() // nil unless wall follows the file

	mu            sync.Mutex // guards the fields below
	last          time.Duration
	noted, warned bool
}

// follow starts to follow the test clock of c's configuration file, if it has one.
func (t *testClock) follow(c *cobra.Command, _ []string) error {
	file := givenFile(c)
	t.path = clockfile.Beside(file)
	if t.path == "" || c.Annotations[OwnClock] != "" {
		return nil
	}
	ahead, err := clockfile.Read(t.path)
	switch {
	case err != nil && !missing(err): // dev may create the file at its first step, while the command runs.
		return Usagef(`%w: run the command as the user of "scheduler dev", or start dev with a new data directory`, err)
	case c.Annotations[machineClockOnly] == "":
		t.stderr = c.ErrOrStderr()
		t.set(ahead)
		t.restore = wall.Follow(t.offset)
	case ahead > 0:
		return Usagef(`%s belongs to "scheduler dev --test-clock", whose clock is %s ahead, but %q runs only on the machine's clock: use another configuration file`,
			file, human.Duration(ahead), c.CommandPath())
	}
	return nil
}

// givenFile returns the configuration file that -c or the environment gives to c, or "".
func givenFile(c *cobra.Command) string {
	switch flag := c.Flags().Lookup("config"); {
	case flag == nil:
		return ""
	case flag.Changed:
		return flag.Value.String()
	}
	return os.Getenv(fileVariable)
}

// offset reads the file at every call. With a cached offset, a record that a step has just sent would seem to be early.
func (t *testClock) offset() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	ahead, err := clockfile.Read(t.path)
	switch {
	case err == nil:
		t.set(ahead)
	case missing(err) && t.last == 0:
	case !t.warned:
		t.warned = true
		fmt.Fprintf(t.stderr, "warning: %s; using its last offset, %s\n", terminal.Escape(err.Error()), human.Duration(t.last))
	}
	return t.last
}

func (t *testClock) set(ahead time.Duration) {
	t.last = ahead
	if ahead > 0 && !t.noted {
		t.noted = true
		fmt.Fprintf(t.stderr, "note: using the test clock, which is %s ahead\n", human.Duration(ahead))
	}
}

func (t *testClock) stop() {
	if t.restore != nil {
		t.restore()
	}
}
