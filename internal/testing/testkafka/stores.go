package testkafka

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"
)

// Keytool runs Java's keytool in dir. It skips the test if there is no Java, and under -short.
func Keytool(t testing.TB, dir string, args ...string) {
	t.Helper()
	keytool, err := exec.LookPath(filepath.Join(filepath.Dir(javaPath()), "keytool"))
	if err != nil || short() {
		skip(t, "keytool needs Java, and is not run under -short")
	}
	cmd := exec.CommandContext(t.Context(), keytool, append(args, "-noprompt", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC")...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "keytool %v: %s", args, out)
}

// PKCS12 returns a key store with the certificate, its key and the CA's certificate. keytool gives its entry the alias 1.
func (a *Authority) PKCS12(t testing.TB, c Certificate, password string) []byte {
	t.Helper()
	pair, err := tls.X509KeyPair(c.Cert, c.Key)
	require.NoError(t, err)
	store, err := pkcs12.Modern2023.Encode(pair.PrivateKey, pair.Leaf, []*x509.Certificate{a.cert}, password)
	require.NoError(t, err)
	return store
}

// The passwords of a JavaClient's stores and of its key.
const (
	StorePassword = "Geheim-store"
	KeyPassword   = "Geheim-key"
)

// JavaClient holds the paths of the files that a Java client needs for mutual TLS.
type JavaClient struct {
	Truststore string // PKCS#12, with StorePassword
	Keystore   string // JKS, with StorePassword; its key has KeyPassword
	Properties string // a client.properties that names the brokers and both stores
}

// JavaClient uses keytool to create a user's key store and trust store, and writes a client.properties for them. addrs must be
// the addresses of a TLS listener: c.Addrs() if the cluster was started with WithClientCert, or else c.ListenerAddrs.
func (c *Cluster) JavaClient(t testing.TB, user string, addrs []string) JavaClient {
	t.Helper()
	dir, a := t.TempDir(), c.Authority()
	j := JavaClient{filepath.Join(dir, "truststore.p12"), filepath.Join(dir, "keystore.jks"), filepath.Join(dir, "client.properties")}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "issued.p12"), a.PKCS12(t, a.Issue(t, user), StorePassword), 0o600))
	Keytool(t, dir, "-importcert", "-alias", "ca", "-file", a.File(t), "-keystore", j.Truststore, "-storetype", "PKCS12", "-storepass", StorePassword)
	Keytool(t, dir, "-importkeystore", "-srckeystore", "issued.p12", "-srcstorepass", StorePassword, "-srcalias", "1", "-destalias", user,
		"-destkeystore", j.Keystore, "-deststoretype", "JKS", "-deststorepass", StorePassword, "-destkeypass", KeyPassword)
	require.NoError(t, os.WriteFile(j.Properties, fmt.Appendf(nil, `bootstrap.servers=%s
security.protocol=SSL
ssl.truststore.type=PKCS12
ssl.truststore.location=%s
ssl.truststore.password=%s
ssl.keystore.type=JKS
ssl.keystore.location=%s
ssl.keystore.password=%[3]s
ssl.key.password=%[5]s
`, strings.Join(addrs, ","), j.Truststore, StorePassword, j.Keystore, KeyPassword), 0o600))
	return j
}
