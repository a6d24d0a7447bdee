package security

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

const (
	// tokenLifetime makes clients reauthenticate every two seconds. Brokers allow at most one reauthentication a second.
	tokenLifetime = 4 * time.Second
	// jwtPrefix begins every token: {"alg" in base64.
	jwtPrefix = "eyJhbGci"
)

// fromThePage loads the n-th YAML block of the manual's OAuth section, with the test's addresses, topics
// and group.
func (w *world) fromThePage(n int, issuer *testkafka.Issuer) *config.Config {
	w.t.Helper()
	text, err := os.ReadFile(connectPage)
	require.NoError(w.t, err)
	_, section, _ := strings.Cut(string(text), "\n## OAuth\n")
	yaml := strings.NewReplacer(
		"kafka-1:9093", w.broker.ListenerAddrs(tokens)[0], "https://login.example.com/oauth2/token", issuer.TokenURL,
	).Replace(block.FindAllStringSubmatch(section, -1)[n][2])
	yaml += fmt.Sprintf("group: {id: %s}\nsources: [{topics: [%s]}]\nhttp: {listen: '127.0.0.1:0'}\n", w.name, w.source())
	w.file("ca.pem", string(w.broker.Authority().PEM()))
	w.file("issuer-ca.pem", string(issuer.Authority.PEM()))
	w.t.Chdir(w.dir)
	c, err := config.Load(w.file("scheduler.yaml", yaml), nil)
	require.NoError(w.t, err)
	require.NotContains(w.t, c.Show(), "Geheim-")
	require.NotContains(w.t, c.Show(), jwtPrefix)
	return c
}

func clientCredentials(t *testing.T, b *testkafka.Cluster, issuer *testkafka.Issuer) {
	w := newWorld(t, b, "scheduler")
	w.file("client.secret", "Geheim-wrong")
	p := w.run(w.fromThePage(0, issuer))
	p.unready(`the issuer answered HTTP 401 "invalid_client": check kafka.sasl.oauth.client_id and kafka.sasl.oauth.client_secret_file`)
	w.file("client.secret", password)
	p.ready()

	producer, sent := testkafka.Client(t, b), map[string]bool{}
	send := func() {
		value := strconv.Itoa(len(sent))
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: w.source(), Value: []byte(value), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(w.target())}, {Key: "delay-ms", Value: []byte("300")},
		}}).FirstErr())
		sent[value] = true
	}
	sendUntil := func(done func() bool) {
		for deadline := time.Now().Add(patience); !done(); <-time.After(20 * time.Millisecond) {
			require.True(t, time.Now().Before(deadline))
			send()
		}
	}
	// Keep sending until four more tokens are issued. By then the earliest tokens have expired.
	first := len(issuer.Issued())
	sendUntil(func() bool { return len(issuer.Issued()) >= first+4 })

	issuer.SetDown(true)
	defer issuer.SetDown(false)
	sendUntil(func() bool { return strings.Contains(p.health().Why, "the issuer answered HTTP 503") })
	require.Contains(t, p.log.String(), "cannot get a new SASL token")
	send()
	issuer.SetDown(false)
	p.ready()

	for _, r := range testkafka.ReadAll(t, b, w.target(), len(sent), patience) {
		require.True(t, sent[string(r.Value)], "record %s arrived twice", r.Value)
		delete(sent, string(r.Value))
	}
	require.Empty(t, sent)
}

func tokenFile(t *testing.T, b *testkafka.Cluster, issuer *testkafka.Issuer) {
	w := newWorld(t, b, "scheduler")
	renew := func(audience string, lifetime time.Duration) {
		next := w.file("next.token", issuer.Sign("scheduler", audience, time.Now().Add(lifetime))+"\n")
		require.NoError(t, os.Rename(next, filepath.Join(w.dir, "kafka.token")))
	}
	renew("another", time.Hour)
	p := w.run(w.fromThePage(1, issuer))
	p.unready("the broker rejected the SASL token")
	renew(testkafka.IssuerAudience, -time.Minute)
	p.unready("the broker rejected the SASL token, which expired at ")
	renew(testkafka.IssuerAudience, time.Hour)
	w.delivers(1)
}
