package testkafka

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testproc"
)

// EnvKDC names the variable that, with the value "required", makes a test fail instead of skip if no KDC is installed.
const EnvKDC = "TEST_KDC"

// Realm is a Kerberos realm name that tests can pass to NewKDC.
const Realm = "SCHEDULER.TEST"

// BrokerPrincipal is the principal of a broker that was started WithKDC.
const BrokerPrincipal = "kafka/127.0.0.1"

// KDC is an MIT Kerberos KDC on the loopback interface. It reads none of the machine's Kerberos files and asks no DNS.
type KDC struct {
	Realm string
	Addr  string // host:port
	// ConfigFile is a krb5.conf for clients.
	ConfigFile string

	t       testing.TB
	dir     string
	process *testproc.Process
}

// kdcProgram returns the path of an MIT Kerberos program, such as krb5kdc, or "" if it is not installed.
func kdcProgram(name string) string {
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	return ""
}

// HasKDC reports whether a KDC is installed.
func HasKDC() bool {
	return !slices.ContainsFunc([]string{"krb5kdc", "kadmin.local", "kvno"}, func(name string) bool { return kdcProgram(name) == "" })
}

// NeedKDC skips the test if no KDC is installed, and lists it in the run's report of skipped tests.
func NeedKDC(t testing.TB) {
	t.Helper()
	if HasKDC() {
		return
	}
	const why = "there is no Kerberos KDC on this machine: run internal/testing/testkafka/install-kdc.sh"
	require.NotEqual(t, "required", os.Getenv(EnvKDC), why)
	skip(t, why)
}

// NewKDC starts a KDC for a realm, and stops it at the test's end. It calls NeedKDC.
func NewKDC(t testing.TB, realm string) *KDC {
	t.Helper()
	NeedKDC(t)
	addr, err := port.Free()
	require.NoError(t, err)
	dir := t.TempDir()
	k := &KDC{Realm: realm, Addr: addr, ConfigFile: filepath.Join(dir, "krb5.conf"), t: t, dir: dir}
	fill := strings.NewReplacer("REALM", realm, "ADDR", addr, "DIR", dir).Replace
	require.NoError(t, os.WriteFile(k.ConfigFile, []byte(fill(clientConfig)), 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "kdc.conf"), []byte(fill(kdcConfig)), 0o644))
	k.run("kdb5_util", "create", "-s", "-W", "-P", "master")
	k.Start()
	t.Cleanup(k.Stop)
	return k
}

const clientConfig = `[libdefaults]
	default_realm = REALM
	dns_lookup_kdc = false
	dns_lookup_realm = false
	dns_canonicalize_hostname = false
	rdns = false
	udp_preference_limit = 1
[realms]
	REALM = {
		kdc = ADDR
	}
`

const kdcConfig = `[kdcdefaults]
	kdc_listen = ADDR
	kdc_tcp_listen = ADDR
[realms]
	REALM = {
		database_name = DIR/principals
		key_stash_file = DIR/stash
		acl_file = DIR/acl
		supported_enctypes = aes256-cts-hmac-sha1-96:normal aes128-cts-hmac-sha1-96:normal
	}
[logging]
	default = FILE:DIR/kdc.log
`

func (k *KDC) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(kdcProgram(program), append([]string{"-r", k.Realm}, args...)...) //nolint:noctx // The KDC ends by signal.
	cmd.Env = append(os.Environ(), "KRB5_CONFIG="+k.ConfigFile, "KRB5_KDC_PROFILE="+filepath.Join(k.dir, "kdc.conf"), "KRB5RCACHEDIR="+k.dir)
	return cmd
}

func (k *KDC) run(program string, args ...string) {
	k.t.Helper()
	out, err := k.command(program, args...).CombinedOutput()
	require.NoError(k.t, err, "%s %v: %s", program, args, out)
}

// Start starts the KDC after Stop.
func (k *KDC) Start() {
	k.t.Helper()
	var err error
	k.process, err = testproc.Start(k.command("krb5kdc", "-n"), filepath.Join(k.dir, "output"))
	require.NoError(k.t, err)
	require.Eventually(k.t, func() bool {
		conn, err := new(net.Dialer).DialContext(k.t.Context(), "tcp", k.Addr)
		return err == nil && conn.Close() == nil || !k.process.Running()
	}, startTimeout, 10*time.Millisecond)
	require.True(k.t, k.process.Running(), "the KDC has ended: %s", k.process.Output())
}

// Stop kills the KDC.
func (k *KDC) Stop() { k.process.Kill() }

// Admin runs one command of kadmin, such as addprinc -pw secret alice.
func (k *KDC) Admin(args ...string) {
	k.t.Helper()
	k.run("kadmin.local", append([]string{"-p", "test"}, args...)...)
}

// Keytab adds a principal that needs preauthentication, and returns the path of its keytab. options are for
// addprinc, such as -maxlife 5s.
func (k *KDC) Keytab(name string, options ...string) string {
	k.t.Helper()
	path := filepath.Join(k.dir, strings.ReplaceAll(name, "/", "_")+".keytab")
	k.Admin(append(append([]string{"addprinc", "-randkey", "+requires_preauth"}, options...), name)...)
	k.Admin("ktadd", "-norandkey", "-k", path, name)
	return path
}

// Log returns the KDC's log, which has a line for each request.
func (k *KDC) Log() string {
	k.t.Helper()
	log, err := os.ReadFile(filepath.Join(k.dir, "kdc.log"))
	require.NoError(k.t, err)
	return string(log)
}

// WithKDC lets listeners offer GSSAPI, as BrokerPrincipal. In ACLs, a user is its principal without the realm.
func WithKDC(k *KDC) Option {
	// Turn preauthentication off for the broker's principal. Otherwise the KDC would give tickets for the broker only to clients
	// that used preauthentication.
	keytab := k.Keytab(BrokerPrincipal, "-requires_preauth")
	return func(s *settings) {
		s.krb5Config = k.ConfigFile
		s.kerberosLogin = fmt.Sprintf("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true isInitiator=false keyTab=%q principal=%q;",
			keytab, BrokerPrincipal+"@"+k.Realm)
	}
}
