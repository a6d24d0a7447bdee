package security

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

// kerberosSettings returns a configuration for a listener with TLS and GSSAPI. It has neither a keytab nor a password.
func (w *world) kerberosSettings(listener string, kdc *testkafka.KDC, name string) *config.Config {
	c := w.settings(listener)
	c.Kafka.TLS.CertFile, c.Kafka.TLS.KeyFile = w.broker.Authority().Issue(w.t, name).Files(w.t)
	c.Kafka.SASL = config.SASL{Mechanism: "gssapi", Username: name + "@" + kdc.Realm, Kerberos: config.Kerberos{KDCs: kdc.Addr}}
	return c
}

// ledger numbers its records. A lost connection may repeat a record, so a count could hide the loss of another.
type ledger struct {
	w    *world
	sent int
}

func (l *ledger) ask(ms int) {
	l.w.t.Helper()
	l.sent++
	testkafka.Produce(l.w.t, l.w.broker, &kgo.Record{Topic: l.w.source(), Value: []byte(strconv.Itoa(l.sent)), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte(l.w.target())}, {Key: "delay-ms", Value: []byte(strconv.Itoa(ms))},
	}})
}

// arrived waits until every record is in the target.
func (l *ledger) arrived() {
	l.w.t.Helper()
	for n, seen := l.sent, map[string]bool{}; len(seen) < l.sent; n++ {
		records := testkafka.ReadAll(l.w.t, l.w.broker, l.w.target(), n, patience)
		require.GreaterOrEqual(l.w.t, len(records), n, "a record is lost")
		for _, r := range records {
			seen[string(r.Value)] = true
		}
	}
}

func (l *ledger) delivers() {
	l.w.t.Helper()
	l.ask(200)
	l.arrived()
}

// ticketExpiry uses the default listener, whose sessions last 3 s and whose connections a proxy can drop.
func ticketExpiry(t *testing.T, b *testkafka.Cluster, kdc *testkafka.KDC) {
	testkafka.NeedKDC(t)
	w := newWorld(t, b, "brief")
	c := w.kerberosSettings("", kdc, "brief")
	c.Kafka.SASL.Kerberos.KeytabFile = kdc.Keytab("brief", "-maxlife", "4s")
	p, l := w.run(c), &ledger{w: w}
	l.delivers()
	issued := func() int { return strings.Count(kdc.Log(), "brief@"+kdc.Realm+" for "+testkafka.BrokerPrincipal) }
	first := issued()

	l.ask(5000) // The delay outlasts the ticket and the session.
	l.arrived()
	b.Proxy(0).Drop()
	l.delivers()
	require.Greater(t, issued(), first)

	kdc.Stop()
	l.ask(6000)
	p.unready("cannot reach a KDC of " + kdc.Realm + " (" + kdc.Addr + ": connection refused): check kafka.sasl.kerberos.kdcs")
	l.ask(1)
	kdc.Start()
	l.arrived()
	require.Contains(t, p.log.String(), "cannot get a new Kerberos ticket")
	require.Contains(t, p.log.String(), "got a new Kerberos ticket again")

	// A half-written keytab leaves the last good one in use, also for the next ticket.
	keytab := c.Kafka.SASL.Kerberos.KeytabFile
	require.NoError(t, os.Truncate(keytab, 40))
	first = issued()
	require.Eventually(t, func() bool { return issued() > first+1 }, patience, 50*time.Millisecond)
	require.Contains(t, p.log.String(), "read "+keytab+": it is not a keytab, or is incomplete")

	kdc.Admin("ktadd", "-k", keytab+".new", "brief") // It changes the key.
	p.unready("the KDC does not accept the key in " + keytab)
	require.NoError(t, os.Rename(keytab+".new", keytab))
	l.delivers()
}

func kerberosPassword(t *testing.T, b *testkafka.Cluster, kdc *testkafka.KDC) {
	testkafka.NeedKDC(t)
	kdc.Admin("addprinc", "+requires_preauth", "-pw", password, "typed")
	w := newWorld(t, b, "typed")
	c := w.kerberosSettings(tickets, kdc, "typed")
	c.Kafka.SASL.Username, c.Kafka.SASL.Kerberos = "typed", config.Kerberos{ConfigFile: kdc.ConfigFile}
	c.Kafka.SASL.PasswordFile = w.file("password", changed)
	p := w.run(c)
	p.unready("the Kerberos login of typed@" + kdc.Realm + " failed: the KDC does not accept the password: check kafka.sasl.password_file")
	w.file("password", password)
	w.delivers(1)
	// On a busy machine a request may time out after the KDC has logged it.
	require.Contains(t, []int{1, 2}, strings.Count(kdc.Log(), "typed@"+kdc.Realm+" for "+testkafka.BrokerPrincipal), "all connections share one ticket")
}

func kerberosRefusals(t *testing.T, b *testkafka.Cluster, kdc *testkafka.KDC) {
	testkafka.NeedKDC(t)
	w := newWorld(t, b, "refused")
	keytab := kdc.Keytab("refused")
	kdc.Keytab("other/127.0.0.1")
	for _, tt := range []struct{ listener, service, why string }{
		{logins, "", "does not support SASL mechanism gssapi: check kafka.sasl.mechanism"},
		{tickets, "other", "check that the broker's keytab has the current key of other/127.0.0.1"},
	} {
		c := w.kerberosSettings(tt.listener, kdc, "refused")
		c.Kafka.SASL.Kerberos.KeytabFile, c.Kafka.SASL.Kerberos.ServiceName = keytab, tt.service
		p := w.run(c)
		p.unready(tt.why)
		p.end()
	}
}
