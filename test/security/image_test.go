package security

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// deliversAsInTheImage runs the binary with the first example of a section of the manual, and delivers a record. If it can,
// it runs as in the image: as a user who can write nothing, in a root directory with no file but the world's.
func (w *world) deliversAsInTheImage(heading string, replacements ...string) {
	w.t.Helper()
	text, err := os.ReadFile(connectPage)
	require.NoError(w.t, err)
	_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
	require.True(w.t, found)
	w.file("scheduler.yaml", strings.NewReplacer(replacements...).Replace(block.FindStringSubmatch(section)[2])+
		fmt.Sprintf("group: {id: %s}\nsources: [{topics: [%s]}]\nhttp: {listen: '127.0.0.1:0'}\n", w.name, w.source()))
	cmd := exec.Command(testproc.Scheduler(w.t), "run", "-c", "scheduler.yaml")
	cmd.Dir, cmd.Env = w.dir, []string{}
	if os.Geteuid() == 0 && os.Getenv("CGO_ENABLED") == "0" {
		w.copy("scheduler", cmd.Path)
		files, err := filepath.Glob(filepath.Join(w.dir, "*"))
		require.NoError(w.t, err)
		for _, path := range append(files, w.dir) {
			require.NoError(w.t, os.Chmod(path, 0o555))
		}
		cmd.Path, cmd.Dir = "/scheduler", "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: w.dir, Credential: &syscall.Credential{Uid: 65532, Gid: 65532}}
	}
	p := testproc.Run(w.t, cmd)
	w.delivers(1)
	require.NoError(w.t, p.Stop(os.Interrupt, patience))
	require.NotContains(w.t, p.Output(), "Geheim-")
}

func (w *world) copy(name, from string) {
	w.t.Helper()
	content, err := os.ReadFile(from)
	require.NoError(w.t, err)
	w.file(name, string(content))
}

func storesFromThePage(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, "keytool")
	java := b.JavaClient(t, "keytool", b.ListenerAddrs(mutual))
	w.copy("truststore.p12", java.Truststore)
	w.copy("keystore.jks", java.Keystore)
	w.file("truststore.password", testkafka.StorePassword)
	w.file("keystore.password", testkafka.StorePassword)
	w.file("key.password", testkafka.KeyPassword)
	w.deliversAsInTheImage("Key stores and trust stores", "kafka-1:9093", b.ListenerAddrs(mutual)[0])
}

func kerberosFromThePage(t *testing.T, b *testkafka.Cluster, kdc *testkafka.KDC) {
	testkafka.NeedKDC(t)
	w := newWorld(t, b, "scheduler")
	w.file("ca.pem", string(b.Authority().PEM()))
	w.copy("scheduler.keytab", kdc.Keytab("scheduler"))
	w.deliversAsInTheImage("Kerberos", "kafka-1.example.com:9093", b.ListenerAddrs(tickets)[0], "EXAMPLE.COM", kdc.Realm, "kdc-1.example.com,kdc-2.example.com", kdc.Addr)
}
