package security

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func TestSchedulerDeliversOnClusterWithTLSAndSASLAndACLs(t *testing.T) {
	issuer := testkafka.NewIssuer(t, password, tokenLifetime)
	testkafka.NeedLaunch(t)
	var kdc *testkafka.KDC
	if testkafka.HasKDC() {
		kdc = testkafka.NewKDC(t, testkafka.Realm)
	}
	b := start(t, issuer, kdc)
	for _, mechanism := range []string{"plain", "scram-sha-256", "scram-sha-512"} {
		t.Run("delivers by TLS and "+mechanism, func(t *testing.T) {
			w := newWorld(t, b, user)
			c := w.settings(logins)
			c.Kafka.SASL.Mechanism = mechanism
			w.run(c)
			w.delivers(1)
		})
	}
	t.Run("SCRAM takes a password that SASLprep would change", func(t *testing.T) { unpreparedPassword(t, b) })
	t.Run("OAuth loses nothing through refreshes and an outage of the issuer", func(t *testing.T) { clientCredentials(t, b, issuer) })
	t.Run("OAuth follows a token file", func(t *testing.T) { tokenFile(t, b, issuer) })
	t.Run("OAuth connections of every kind reauthenticate", func(t *testing.T) { reauthentication(t, b, issuer) })
	t.Run("every codec is written by TLS through a repeated login", func(t *testing.T) { codecsOverTLS(t, b) })
	t.Run("Kerberos loses nothing through expiry, an outage of the KDC and a new key", func(t *testing.T) { ticketExpiry(t, b, kdc) })
	t.Run("Kerberos takes a password", func(t *testing.T) { kerberosPassword(t, b, kdc) })
	t.Run("Kerberos refusals of the broker are explained", func(t *testing.T) { kerberosRefusals(t, b, kdc) })
	t.Run("keytool stores are rotated while it runs", func(t *testing.T) { storesRotate(t, b) })
	t.Run("commands connect by a Java properties file", func(t *testing.T) { javaProperties(t, b) })
	t.Run("delivers by librdkafka properties", func(t *testing.T) { librdkafkaProperties(t, b) })
	t.Run("delivers by OAuth properties", func(t *testing.T) { oauthProperties(t, b, issuer) })
	t.Run("delivers by Kerberos properties", func(t *testing.T) { kerberosProperties(t, b, kdc) })
	t.Run("Kerberos works as the page says", func(t *testing.T) { kerberosFromThePage(t, b, kdc) })
	t.Run("keytool stores work as the page says", func(t *testing.T) { storesFromThePage(t, b) })
	t.Run("a certificate with only a common name works on request", func(t *testing.T) { onlyCommonName(t, b) })
	t.Run("delivers by mutual TLS", func(t *testing.T) { deliversByMutualTLS(t, b) })
	t.Run("password and certificate are renewed while it runs", func(t *testing.T) { renewals(t, b) })
	t.Run("a wrong setting at the start is reported and can be fixed", func(t *testing.T) { mended(t, b) })
	t.Run("what is wrong with a port is said", func(t *testing.T) { wrongPorts(t, b) })
	t.Run("the printed access is sufficient and necessary", func(t *testing.T) { printedAccess(t, b) })
	t.Run("the access that is printed for exactly-once and carry is sufficient and necessary", func(t *testing.T) { deliveryAccess(t, b) })
	t.Run("carry by default warns while it lacks access, and recovers", func(t *testing.T) { autoCarryAccess(t, b) })
	t.Run("the access that is printed for the DLQ service is sufficient", func(t *testing.T) { dlqAccess(t, b) })
	t.Run("a replay that may not read the pauses is refused", func(t *testing.T) { replayWithoutPauses(t, b) })
	t.Run("the steps of the security page deliver a record", func(t *testing.T) { followsThePage(t, b) })
	t.Run("a measurement needs what the page says", func(t *testing.T) { measures(t, b) })
	t.Run("a missing permission is said and can be granted", func(t *testing.T) { permissions(t, b) })
	t.Run("a stray cancel is repaired only with Write on the source", func(t *testing.T) { strayCancel(t, b) })
	t.Run("a pause is confirmed only with access to the state topic", func(t *testing.T) { pauseAccess(t, b) })
	t.Run("the printed access suffices for the progress topic", func(t *testing.T) { progressAccess(t, b) })
	t.Run("the printed access suffices for schedules", func(t *testing.T) { scheduleAccess(t, b) })
	t.Run("services with access to their own topics deliver in one group", func(t *testing.T) { sharedGroup(t, b) })
}

func deliversByMutualTLS(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, "sidecar")
	c := w.settings(mutual)
	c.Kafka.SASL = config.SASL{Mechanism: "none"}
	c.Kafka.TLS.CertFile, c.Kafka.TLS.KeyFile = b.Authority().Issue(t, "sidecar").Files(t)
	w.run(c)
	w.delivers(1)
}

func unpreparedPassword(t *testing.T, b *testkafka.Cluster) {
	b.SetPassword("umlaut", "pass²wört")
	w := newWorld(t, b, "umlaut")
	c := w.settings(logins)
	c.Kafka.SASL.Username = "umlaut"
	w.file("password", "pass²wört")
	w.run(c)
	w.delivers(1)
}

func renewals(t *testing.T, b *testkafka.Cluster) {
	const rotating = "rotating"
	w := newWorld(t, b, rotating)
	c := w.settings("")
	cert, key := b.Authority().Issue(t, "first").Files(t)
	c.Kafka.TLS.CertFile, c.Kafka.TLS.KeyFile = cert, key
	c.Kafka.SASL.Username = rotating
	p := w.run(c)
	w.ask(5000) // The delay outlasts this listener's SASL session.
	w.arrived(1)
	require.NotContains(t, p.log.String(), "coordinator or metadata request failed", "logins are repeated in time")

	// The password changes on the broker but not in the file, so new connections fail.
	b.SetPassword(rotating, changed)
	b.Proxy(0).Drop()
	p.unready(`SASL authentication failed for "rotating": check kafka.sasl.username and kafka.sasl.password_file`)
	w.file("password", changed+"\n")
	p.ready()
	w.delivers(2)

	b.Authority().Issue(t, "second", testkafka.Expired()).Write(t, cert, key)
	b.Proxy(0).Drop()
	p.unready("the client certificate expired at ")
	b.Authority().Issue(t, "third").Write(t, cert, key)
	p.ready()
	w.delivers(3)

	// A broken CA file is logged once, and the last valid one stays in use.
	w.file("ca.pem", "")
	b.Proxy(0).Drop()
	w.delivers(4)
	require.Contains(t, p.log.String(), `"key":"kafka.tls.ca_file"`)
	w.file("ca.pem", string(testkafka.NewAuthority(t).PEM()))
	b.Proxy(0).Drop()
	p.unready("the broker's certificate is not signed by a CA in kafka.tls.ca_file")
	w.file("ca.pem", string(b.Authority().PEM()))
	p.ready()
	w.delivers(5)
}

func mended(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	for _, mechanism := range []string{"plain", "scram-sha-256"} {
		c := w.settings(logins)
		c.Kafka.SASL.Mechanism = mechanism
		w.file("password", "Geheim-wrong")
		p := w.run(c)
		p.unready(`SASL authentication failed for "delayer": check kafka.sasl.username and kafka.sasl.password_file`)
		w.file("password", password)
		p.ready()
		p.end()
	}
	c := w.settings(logins)
	w.file("ca.pem", string(testkafka.NewAuthority(t).PEM()))
	p := w.run(c)
	p.unready("the broker's certificate is not signed by a CA in kafka.tls.ca_file")
	w.file("ca.pem", string(b.Authority().PEM()))
	w.delivers(1)
}

func onlyCommonName(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	c := w.settings(commonName)
	c.Kafka.TLS.ServerName = "localhost"
	p := w.run(c)
	p.unready(`the common name "localhost": set kafka.tls.allow_common_name to true, or`)
	p.end()

	c = w.settings(commonName)
	c.Kafka.TLS.ServerName = "localhost"
	c.Kafka.TLS.AllowCommonName = true
	w.run(c)
	w.delivers(1)
}

func wrongPorts(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	for name, tt := range map[string]struct {
		listener string
		change   func(*config.Config)
		why      string
	}{
		"expired certificate of the broker": {outdated, func(*config.Config) {}, "the broker's certificate is valid only from "},
		"another name":                      {logins, func(c *config.Config) { c.Kafka.TLS.ServerName = "kafka.example" }, `, not for "kafka.example": set kafka.tls.server_name`},
		"TLS to a plaintext port":           {plaintext, func(*config.Config) {}, "does not use TLS: check kafka.tls.enabled"},
		"plaintext to a TLS port":           {logins, func(c *config.Config) { c.Kafka.TLS = config.KafkaTLS{} }, "if the listener uses TLS, set kafka.tls.enabled"},
		"no login where one is wanted": {unsafe, func(c *config.Config) {
			c.Kafka.TLS, c.Kafka.SASL = config.KafkaTLS{}, config.SASL{Mechanism: "none"}
		}, "if the listener requires SASL, set kafka.sasl.mechanism"},
		"a login where none is taken": {plaintext, func(c *config.Config) { c.Kafka.TLS = config.KafkaTLS{} }, "does not use SASL: set kafka.sasl.mechanism to none"},
		"a mechanism that is not taken": {"", func(c *config.Config) {
			c.Kafka.SASL.Mechanism = "plain"
			c.Kafka.TLS.CertFile, c.Kafka.TLS.KeyFile = b.Authority().Issue(t, "me").Files(t)
		}, "does not support SASL mechanism plain: check kafka.sasl.mechanism"},
		"no certificate where one is wanted": {mutual, func(c *config.Config) { c.Kafka.SASL = config.SASL{Mechanism: "none"} }, "kafka.tls.cert_file"},
		"a certificate of a stranger": {mutual, func(c *config.Config) {
			c.Kafka.SASL = config.SASL{Mechanism: "none"}
			c.Kafka.TLS.CertFile, c.Kafka.TLS.KeyFile = testkafka.NewAuthority(t).Issue(t, "me").Files(t)
		}, "kafka.tls.cert_file"},
	} {
		t.Run(name, func(t *testing.T) {
			own := *w
			own.t = t
			c := own.settings(tt.listener)
			tt.change(c)
			own.run(c).unready(tt.why)
		})
	}
}

func permissions(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	group := testkafka.Access{User: user, Group: w.name, Operation: kadm.OpRead}
	source := testkafka.Access{User: user, Topic: w.source(), Operation: kadm.OpRead}
	target := testkafka.Access{User: user, Topic: w.target(), Operation: kadm.OpWrite}
	b.Revoke(group)
	p := w.run(w.settings(logins))
	p.unready("group.id")
	b.Grant(group)
	p.ready()
	w.delivers(1)

	b.Revoke(target)
	w.ask(1)
	p.degraded(w.target(), "authoriz")
	require.True(t, p.health().Ready, "one target is not the whole process")
	b.Grant(target)
	w.arrived(2)

	b.Revoke(source)
	p.degraded(w.source(), "authoriz")
	b.Grant(source)
	w.delivers(3)
}
