package security

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

// awkward is a password with every character that one of the formats treats specially.
const awkward = `Geheim-"ä\t${HOME} #;=`

// deliversWith runs a scheduler whose connection comes from a properties file alone, and returns its YAML file.
func (w *world) deliversWith(properties string) string {
	w.t.Helper()
	path := w.file("scheduler.yaml", fmt.Sprintf("kafka: {properties_file: %q}\ngroup: {id: %s}\nsources: [{topics: [%s], max_delay: 1h}]\ntargets: {allow: [%s]}\n",
		w.file("client.properties", properties), w.name, w.source(), w.target()))
	c, err := config.Load(path, map[string]string{"http.listen": "127.0.0.1:0"})
	require.NoError(w.t, err)
	require.Empty(w.t, c.LoadWarnings())
	require.NotContains(w.t, c.Show(), "Geheim-")
	w.run(c)
	w.delivers(1)
	return path
}

// javaProperties uses the manual's file, saved with CR LF, and a key store for the listener's mutual TLS.
func javaProperties(t *testing.T, b *testkafka.Cluster) {
	b.SetPassword("java", awkward)
	for _, a := range []testkafka.Access{{Topic: "*"}, {Group: "*"}, {Cluster: true}} {
		a.User, a.Operation = "java", kadm.OpAll
		b.Grant(a)
	}
	w, stores := newWorld(t, b, "java"), b.JavaClient(t, "java", b.Addrs())
	w.dir = filepath.Dir(stores.Truststore) // The file's relative paths are beside it.
	text, err := os.ReadFile("../../docs/operate/connecting.md")
	require.NoError(t, err)
	file := strings.NewReplacer(
		"kafka-1:9093", b.Addrs()[0], `"scheduler"`, `"java"`, "...", `Geheim-\\"\u00e4\\\\t${HOME} #;=`, "changeit", testkafka.StorePassword,
	).Replace(block.FindStringSubmatch(string(text))[2])
	file += "ssl.keystore.location=keystore.jks\nssl.keystore.password=" + testkafka.StorePassword + "\nssl.key.password=" + testkafka.KeyPassword
	path := w.deliversWith(strings.ReplaceAll(file, "\n", "\r\n"))

	f := newFollower(t, b)
	for _, command := range []string{
		"config show", "check", "stages " + w.name, "offsets show", "pending list", "targets list", "dlq groups --scan",
		"explain " + w.source() + " 0 0", "topics create --topic " + w.name + " --partitions 1 --replication 1 --allow-drift --yes",
		"send --topic " + w.source() + " --target " + w.target() + " --delay 1ms hello",
	} {
		f.do("scheduler " + command + " -c " + path)
	}
	w.arrived(2)
	require.Eventually(t, func() bool { // It waits for the member's first report.
		out, _ := f.shell(t.Context(), "scheduler status -c "+path).Output() // The exit code is the verdict.
		return strings.Contains(string(out), "MEMBER") && !strings.Contains(string(out), "silent")
	}, patience, time.Second)
}

func librdkafkaProperties(t *testing.T, b *testkafka.Cluster) {
	b.SetPassword("native", awkward)
	cert, key := b.Authority().Issue(t, "native").Files(t)
	newWorld(t, b, "native").deliversWith(fmt.Sprintf(`bootstrap.servers=%s
security.protocol=sasl_ssl
sasl.mechanisms=SCRAM-SHA-512
sasl.username=native
sasl.password=%s
ssl.ca.location=%s
ssl.certificate.location=%s
ssl.key.location=%s
`, b.Addrs()[0], awkward, b.Authority().File(t), cert, key))
}

// saslSSL returns the start of a Java client's file for a listener with TLS and SASL.
func saslSSL(t *testing.T, b *testkafka.Cluster, listener string) string {
	return fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=%s\n",
		b.ListenerAddrs(listener)[0], b.Authority().File(t))
}

func oauthProperties(t *testing.T, b *testkafka.Cluster, issuer *testkafka.Issuer) {
	newWorld(t, b, "scheduler").deliversWith(saslSSL(t, b, tokens) + fmt.Sprintf(`sasl.mechanism=OAUTHBEARER
sasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url=%s
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
  oauth.client.id="scheduler" oauth.client.secret=%q oauth.audience=%q oauth.ssl.truststore.location=%q;
`, issuer.TokenURL, password, testkafka.IssuerAudience, issuer.Authority.File(t)))
}

func kerberosProperties(t *testing.T, b *testkafka.Cluster, kdc *testkafka.KDC) {
	testkafka.NeedKDC(t)
	t.Setenv("KRB5_CONFIG", kdc.ConfigFile)
	newWorld(t, b, "handed").deliversWith(saslSSL(t, b, tickets) + fmt.Sprintf(`sasl.kerberos.service.name=kafka
sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required \
  useKeyTab=true storeKey=true keyTab=%q principal="handed@%s";
`, kdc.Keytab("handed"), kdc.Realm))
}
