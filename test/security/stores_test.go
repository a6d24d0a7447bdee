package security

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
)

func storesRotate(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	c, java, ca := w.settings(""), b.JavaClient(t, "first", b.Addrs()), b.Authority()
	c.Kafka.TLS = config.KafkaTLS{
		Enabled: true, TruststoreFile: java.Truststore, TruststorePassword: testkafka.StorePassword,
		KeystoreFile: java.Keystore, KeystorePassword: testkafka.StorePassword, KeyPasswordFile: w.file("key.password", testkafka.KeyPassword),
	}
	p, l := w.run(c), &ledger{w: w}
	l.delivers()

	// Half-written stores are logged, and the last good ones stay in use, also for a client that is created now.
	require.NoError(t, os.Truncate(java.Keystore, 300))
	require.NoError(t, os.Truncate(java.Truststore, 300))
	b.Proxy(0).Drop()
	l.delivers()
	require.Contains(t, p.log.String(), `"key":"kafka.tls.keystore_file","error":"read `+java.Keystore+": it is incomplete")
	require.Contains(t, p.log.String(), `"key":"kafka.tls.truststore_file","error":"read `+java.Truststore+": it is incomplete")
	admin, err := setup.Admin(c)
	require.NoError(t, err)
	admin.Close()

	// The new stores have another type, and the key has another password.
	w.file("key.password", testkafka.StorePassword)
	require.NoError(t, os.WriteFile(java.Keystore, ca.PKCS12(t, ca.Issue(t, "second", testkafka.Expired()), testkafka.StorePassword), 0o600))
	b.Proxy(0).Drop()
	p.unready("renew kafka.tls.keystore_file (" + java.Keystore + ")")
	require.NoError(t, os.WriteFile(java.Keystore, ca.PKCS12(t, ca.Issue(t, "third"), testkafka.StorePassword), 0o600))
	require.NoError(t, os.WriteFile(java.Truststore, testkafka.NewAuthority(t).PEM(), 0o600))
	b.Proxy(0).Drop()
	p.unready("not signed by a CA in kafka.tls.truststore_file: check " + java.Truststore)
	require.NoError(t, os.WriteFile(java.Truststore, ca.PEM(), 0o600))
	l.delivers()
}
