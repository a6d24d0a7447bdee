package security

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// These tests run the examples of two manual pages.
const (
	accessPage  = "../../docs/operate/security.md"
	connectPage = "../../docs/operate/connecting.md"
)

// block matches a fenced code block and captures its language and text.
var block = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")

// follower runs the page's commands in a temporary directory.
type follower struct {
	t        *testing.T
	dir, env string
	http     string
}

// followsThePage runs every command of the section "A secured cluster" as printed, including
// kafka-acls.sh. It replaces only the broker address, the replication factor and a password.
func followsThePage(t *testing.T, b *testkafka.Cluster) {
	for _, a := range []testkafka.Access{{Topic: "*"}, {Group: "*"}, {Cluster: true}} {
		a.User, a.Operation = "admin", kadm.OpAll
		b.Grant(a)
	}
	f := newFollower(t, b)
	text, err := os.ReadFile(accessPage)
	require.NoError(t, err)
	_, section, found := strings.Cut(string(text), "\n## A secured cluster\n")
	require.True(t, found)
	section, _, _ = strings.Cut(section, "\n## ")
	kinds := map[string]int{}
	for _, m := range block.FindAllStringSubmatch(section, -1) {
		kinds[m[1]]++
		switch m[1] {
		case "yaml":
			f.write("scheduler.yaml", strings.ReplaceAll(m[2], "kafka-1:9093", b.ListenerAddrs(logins)[0]))
		case "properties":
			f.write("admin.properties", strings.ReplaceAll(m[2], `password="..."`, `password="`+changed+`"`))
		case "":
			f.do(strings.ReplaceAll(m[2], "--replication 3", "--replication 1"))
		}
	}
	require.Equal(t, map[string]int{"yaml": 1, "properties": 1, "": 6}, kinds, "the section's blocks")
}

func newFollower(t *testing.T, b *testkafka.Cluster) *follower {
	t.Helper()
	f := &follower{t: t, dir: t.TempDir()}
	bin := t.TempDir()
	err := os.Symlink(testproc.Scheduler(t), filepath.Join(bin, "scheduler"))
	require.NoError(t, err)
	b.Tools(bin)
	f.env = "PATH=" + bin + string(os.PathListSeparator) + os.Getenv("PATH")
	f.write("ca.pem", string(b.Authority().PEM()))
	f.write("scheduler.password", password)
	f.write("admin.password", changed)
	f.http, err = port.Free()
	require.NoError(t, err)
	return f
}

func (f *follower) write(name, text string) {
	f.t.Helper()
	require.NoError(f.t, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
}

// do runs a code block in a shell. `scheduler run` is started in the background.
func (f *follower) do(commands string) {
	f.t.Helper()
	if strings.HasPrefix(commands, "scheduler run ") {
		f.start(commands)
		return
	}
	// Only the test's deadline applies, because the script starts a JVM for each ACL.
	out, err := f.shell(f.t.Context(), commands).CombinedOutput()
	require.NoError(f.t, err, "%s\n%s", commands, out)
	require.NotContains(f.t, string(out), "Geheim-")
}

func (f *follower) shell(ctx context.Context, commands string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-e", "-c", commands)
	cmd.Dir = f.dir
	cmd.Env = append(os.Environ(), f.env, "SCHEDULER_HTTP_LISTEN="+f.http)
	return cmd
}

func (f *follower) start(command string) {
	f.t.Helper()
	p := testproc.Run(f.t, f.shell(context.Background(), "exec "+command))
	f.t.Cleanup(func() { require.NoError(f.t, p.Stop(os.Interrupt, patience)) })
	require.Eventually(f.t, func() bool { return f.shell(f.t.Context(), "scheduler health").Run() == nil }, patience, 200*time.Millisecond, "not ready")
}
