package containers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// command runs a program on this machine and returns what it printed.
func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := limited(t, name, args...).CombinedOutput()
	require.NoError(t, err, "%s %s:\n%s", name, strings.Join(args, " "), out)
	return strings.TrimSpace(string(out))
}

// version returns the pseudo-version of the test repository, which run.sh creates one commit after v1.2.3.
func version(t *testing.T) string {
	t.Helper()
	return command(t, "env", "TZ=UTC", "git", "-C", os.Getenv("REPOSITORY"), "log", "-1",
		"--abbrev=12", "--date=format-local:%Y%m%d%H%M%S", "--format=v1.2.4-0.%cd-%h")
}

// clone returns a new clone of the test repository.
func clone(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	command(t, "git", "clone", "-q", "file://"+os.Getenv("REPOSITORY"), dir)
	return dir
}

// printed returns the commands under a heading of docs/start/install.md, for this architecture.
func printed(t *testing.T, heading string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/start/install.md")
	require.NoError(t, err)
	m := regexp.MustCompile("(?s)# " + heading + "\n.*?```sh\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, m, "no commands under %q", heading)
	return strings.ReplaceAll(string(m[1]), "amd64", runtime.GOARCH)
}

// machine is a container in which a test installs the scheduler.
type machine struct {
	t  *testing.T
	id string
}

// newMachine starts a container, passing args to docker run.
func newMachine(t *testing.T, args ...string) machine {
	t.Helper()
	id, err := limited(t, "docker", append([]string{"run", "--detach"}, args...)...).Output()
	require.NoError(t, err, "docker run %v", args)
	m := machine{t: t, id: strings.TrimSpace(string(id))}
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.try("journalctl --no-pager --lines 60 | grep -v '\"level\":\"info\"'")
			t.Log(log)
		}
		command(t, "docker", "rm", "--force", m.id)
	})
	return m
}

// bootedMachine starts a container that runs systemd, which needs SYS_ADMIN for the mounts of a unit's sandbox. systemd
// mounts the control groups itself, and sees only those below the container's own.
func bootedMachine(t *testing.T, network string) machine {
	t.Helper()
	m := newMachine(t, "--network", network, "--cap-add", "SYS_ADMIN", "--security-opt", "apparmor=unconfined",
		"--cgroupns", "private", "--tmpfs", "/run", "--env", "container=docker", os.Getenv("MACHINE_IMAGE"),
		"sh", "-c", "umount -R /sys/fs/cgroup && exec /lib/systemd/systemd --unit test.target")
	m.eventually("systemctl is-active test.target")
	return m
}

func (m machine) copy(from, to string) {
	m.t.Helper()
	command(m.t, "docker", "cp", from, m.id+":"+to)
}

func (m machine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	out, err := m.shell(ctx, script).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m machine) shell(ctx context.Context, script string) *exec.Cmd {
	return exec.CommandContext(ctx, "docker", "exec", m.id, "bash", "-euo", "pipefail", "-c", script)
}

func (m machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	require.NoError(m.t, err, "%s\n%s", script, out)
	return out
}

func (m machine) eventually(script string) {
	m.t.Helper()
	await(m.t, timeout, script, func(ctx context.Context) error {
		if out, err := m.shell(ctx, script).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

func (m machine) requireVersion(program string) {
	m.t.Helper()
	require.Contains(m.t, m.run(program+" --version"), "scheduler "+version(m.t)+" ")
}

// requireDemo runs the documented installation check as an unprivileged user, in a directory that the user cannot write.
func (m machine) requireDemo() {
	m.t.Helper()
	out := m.run("cd /; sudo -u nobody bash -e <<'END'\n" + printed(m.t, "Check the installation") + "END")
	require.Contains(m.t, out, "scheduler "+version(m.t)+" ")
	require.Contains(m.t, out, "Nothing was lost, early or repeated")
}
