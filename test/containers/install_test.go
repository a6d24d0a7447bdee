package containers

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocumentedInstallFromGitWorks(t *testing.T) {
	t.Parallel()
	images(t)
	// The Go flags match the builder image's, so that its build cache is used.
	m := newMachine(t, "--network", "none", "--workdir", "/root", "--env", "REPOSITORY=file:///repository",
		"--env", "GOFLAGS=-trimpath", "--env", "CGO_ENABLED=0", os.Getenv("GO_IMAGE"), "sleep", "infinity")
	m.copy(os.Getenv("REPOSITORY"), "/repository")
	m.run("rm -r /src /out")

	m.run(printed(t, "From source"))
	m.run("cd delay-scheduler; make install PREFIX='~/.local'; make install DESTDIR='/tmp/a b' PREFIX=/usr")
	m.requireVersion("~/.local/bin/scheduler")
	m.requireVersion("'/tmp/a b/usr/bin/scheduler'")
	m.run("cd delay-scheduler; make uninstall PREFIX=~/.local; test ! -e ~/.local/bin/scheduler")

	m.run("cd delay-scheduler; go install -ldflags=-w ./cmd/scheduler")
	m.requireVersion("~/go/bin/scheduler")

	m.run("git -C delay-scheduler archive --prefix archive/ HEAD | tar -x; cd archive; go build -ldflags=-w -o built ./cmd/scheduler")
	m.requireVersion("archive/built")
	require.Contains(t, m.run("make -n -C archive build"), "main.version="+version(t))

	m.run("rm -r delay-scheduler archive /repository")
	m.requireDemo()
}

func TestMakeImageTagsAndLabelsTheVersion(t *testing.T) {
	t.Parallel()
	images(t)
	const name = "delay-scheduler-test/make"
	image := name + ":" + version(t)
	command(t, "make", "-C", clone(t), "image", "IMAGE="+name)
	t.Cleanup(func() { command(t, "docker", "rmi", "--no-prune", image, name+":latest") })
	require.Contains(t, command(t, "docker", "run", "--rm", "--network", "none", image, "--version"), "scheduler "+version(t)+" ")
	require.Equal(t, version(t), command(t, "docker", "inspect", "--format", `{{index .Config.Labels "org.opencontainers.image.version"}}`, name))
}

// releaseFiles builds this platform's release files in a clone, and returns their directory.
func releaseFiles(t *testing.T) string {
	t.Helper()
	dir := clone(t)
	command(t, "bash", "-c", `cd "$0" && `+strings.TrimSpace(printed(t, "Release files"))+` "$@"`, dir, "PLATFORMS=linux/"+runtime.GOARCH)
	return filepath.Join(dir, "dist")
}

func debianPackage(t *testing.T, w *world) {
	const config, token = "/etc/delay-scheduler/scheduler.yaml", "/etc/delay-scheduler/token"
	dist := releaseFiles(t)
	m := bootedMachine(t, w.network)
	m.copy(dist, "/dist")
	install := "cd /dist\n" + printed(t, "Debian package")
	pid := func() string { return m.run("systemctl show --value --property MainPID delay-scheduler") }

	m.run(install)
	require.Equal(t, "0", pid(), "it does not start before it is configured")
	require.Empty(t, m.run("systemd-analyze verify --man=no delay-scheduler.service"))
	require.Empty(t, m.run(`dpkg -L delay-scheduler | grep delay-scheduler | xargs -I{} find {} -maxdepth 0 \( ! -user root -o -perm /022 \)`))
	secret := m.run("cat " + token)
	require.Regexp(t, `^[0-9a-f]{64}$`, secret)
	m.run("sudo -u nobody test ! -r " + token + " -a ! -r " + config)
	m.run(`dpkg --compare-versions "$(dpkg-query -Wf '${Version}' delay-scheduler)" lt 1.2.4`)
	m.requireDemo()

	adapt := strings.NewReplacer("localhost:9092", inside, "enabled: false", "enabled: true")
	m.run("cd /root\n" + adapt.Replace(printed(t, "Configure the service")))
	t.Log(m.run(strings.Replace(printed(t, "Start the service"), "--replication 3", "--replication 1", 1)))
	before := pid()
	status := m.run("cat /proc/" + before + "/status")
	require.Regexp(t, `Uid:\s+`+m.run("id -u delay-scheduler")+`\s`, status)
	require.Regexp(t, `CapBnd:\s+0+\n`, status)
	require.Regexp(t, `(?m)^\S+ / \S+ ro,`, m.run("cat /proc/"+before+"/mounts"))
	m.eventually("test -s /var/lib/delay-scheduler/dead-letters.db")
	require.Contains(t, m.run("sudo -u delay-scheduler scheduler pending stats"), "note: using "+config)
	refused, err := m.try("sudo -u nobody scheduler pending stats")
	require.Error(t, err)
	require.Contains(t, refused, config+": permission denied: run the command as the service's user")
	m.run("sudo -u nobody scheduler health")
	m.run("sudo -u nobody scheduler offsets show --group-id orders-scheduler --brokers " + inside)

	m.run("cd /dist; apt-get install -y --reinstall ./*.deb")
	require.NotContains(t, []string{"0", before}, pid(), "an upgrade restarts it")
	require.Equal(t, secret, m.run("cat "+token))
	require.Contains(t, m.run("cat "+config), inside)
	m.eventually("scheduler health -c " + config)

	before = pid()
	m.run("kill -KILL " + before)
	m.eventually("test ! -e /proc/" + before + "; scheduler health -c " + config)

	before = pid()
	m.run(printed(t, "Upgrade or remove"))
	m.run("test ! -e /proc/" + before + " -a ! -e /usr/bin/scheduler -a ! -e /etc/delay-scheduler -a -s /var/lib/delay-scheduler/dead-letters.db")
	require.Empty(t, m.run("find /etc/systemd -name 'delay-scheduler*'"))

	m.run("cd /dist\n" + printed(t, "Archive"))
	m.requireVersion("/usr/local/bin/scheduler")
}
