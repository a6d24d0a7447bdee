package app

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
)

// withoutBroker starts a process whose broker address does not answer.
func withoutBroker(t *testing.T, change func(*config.Config)) *running {
	t.Helper()
	c := testConfig(t, "127.0.0.1:1")
	c.HTTP.PProf = true
	change(c)
	require.NoError(t, c.Validate())
	r := run(t, c)
	t.Cleanup(func() { r.hush(); r.stop(); _ = r.ended() })
	require.Eventually(t, func() bool {
		r.health.mu.Lock()
		defer r.health.mu.Unlock()
		return r.health.phase == "running"
	}, waitLimit, time.Millisecond, "it attaches its own parts before")
	r.health.attach(func() (bool, string) { return true, "" }, func() []kafkaio.Trouble {
		return []kafkaio.Trouble{{Reason: "target", Subject: "secret-topic", Detail: "gone"}}
	})
	return r
}

// ask sends a GET request and returns the status code and body.
func ask(t *testing.T, client *http.Client, url, authorization string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	resp, err := client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(body)
}

func TestHTTPRoutesNeedTokenExceptLivenessProbe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte("geheim\n"), 0o600))
	r := withoutBroker(t, func(c *config.Config) { c.HTTP.TokenFile = path })
	base := "http://" + r.Address()
	for _, guarded := range []string{"/metrics", "/v1/status", "/v1/dead-letters/groups", "/debug/pprof/", "/debug/pprof/profile?seconds=0", "/v1/later", "//metrics", "/livez/../metrics", "/ui/../metrics", "/readyz/"} {
		for _, wrong := range []string{"", "Bearer", "Bearer ", "Bearer geheim2", "Bearer gehei", "Basic geheim", "geheim", "Bearer geheim\t2"} {
			code, body := ask(t, http.DefaultClient, base+guarded, wrong)
			require.Equal(t, http.StatusUnauthorized, code, "%s with %q: %s", guarded, wrong, body)
			require.NotContains(t, body, "secret-topic")
		}
	}
	for _, guarded := range []string{"/metrics", "/v1/status", "/debug/pprof/"} {
		code, _ := ask(t, http.DefaultClient, base+guarded, "bearer geheim")
		require.Equal(t, http.StatusOK, code, guarded)
	}
	for _, page := range []string{"/", "/ui/", "/ui/cluster", "/ui/pending", "/ui/targets", "/ui/dead-letters"} {
		_, body := ask(t, http.DefaultClient, base+page, "Bearer geheim2")
		require.Contains(t, body, "<h1>Log in</h1>", page)
		require.NotContains(t, body, "secret-topic")
	}
	_, body := ask(t, http.DefaultClient, base+"/v1/dead-letters/groups", "")
	require.Contains(t, body, `"code": "token"`, "for clients of the DLQ service")
	code, _ := ask(t, http.DefaultClient, base+"/livez", "")
	require.Equal(t, http.StatusOK, code)

	require.NoError(t, os.WriteFile(path, []byte("neu"), 0o600))

	code, _ = ask(t, http.DefaultClient, base+"/metrics", "Bearer geheim")
	require.Equal(t, http.StatusUnauthorized, code)
	code, _ = ask(t, http.DefaultClient, base+"/metrics", "Bearer neu")
	require.Equal(t, http.StatusOK, code)
}

func TestReadyzDetailsNeedToken(t *testing.T) {
	r := withoutBroker(t, func(c *config.Config) { c.HTTP.Token = "geheim" })
	url := "http://" + r.Address() + "/readyz"

	_, without := ask(t, http.DefaultClient, url, "")
	_, with := ask(t, http.DefaultClient, url, "Bearer geheim")

	require.NotContains(t, without, "secret-topic")
	require.Contains(t, without, `"degraded_parts": 1`)
	require.Contains(t, with, "secret-topic")
	code, _ := ask(t, http.DefaultClient, url+"?strict=1", "")
	require.Equal(t, http.StatusServiceUnavailable, code, "strict counts what it does not show")
}

func TestHTTPSReloadsCertificate(t *testing.T) {
	authority := testkafka.NewAuthority(t)
	cert, key := authority.Issue(t, "first").Files(t)
	r := withoutBroker(t, func(c *config.Config) { c.HTTP.TLS = config.HTTPTLS{CertFile: cert, KeyFile: key} })
	pool := x509.NewCertPool()
	require.True(t, pool.AppendCertsFromPEM(authority.PEM()))
	shown := func() string {
		conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: pool}}).DialContext(t.Context(), "tcp", r.Address())
		require.NoError(t, err)
		defer conn.Close()
		return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	require.Equal(t, "first", shown())

	authority.Issue(t, "second").Write(t, cert, key)
	require.Equal(t, "second", shown())
	require.NoError(t, os.WriteFile(key, []byte("broken"), 0o600))

	require.Equal(t, "second", shown(), "a broken file keeps the last good one")
	code, _ := ask(t, http.DefaultClient, "http://"+r.Address()+"/livez", "")
	require.Equal(t, http.StatusBadRequest, code, "plain HTTP is refused")
}

func TestHealthClientVerifiesCertificateAndSendsHTTPToken(t *testing.T) {
	authority := testkafka.NewAuthority(t)
	cert, key := authority.Issue(t, "me", testkafka.ValidFor("orders.example")).Files(t)
	var c *config.Config
	r := withoutBroker(t, func(own *config.Config) {
		c = own
		c.HTTP.TLS, c.HTTP.Token = config.HTTPTLS{CertFile: cert, KeyFile: key}, "geheim"
	})
	here := *c
	here.HTTP.Listen = r.Address()
	own, err := admin.OwnHealth(&here)
	require.NoError(t, err)
	check := func(q admin.HealthQuery) (admin.Health, error) {
		ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
		defer cancel()
		return admin.CheckHealth(ctx, q)
	}

	h, err := check(own)
	require.NoError(t, err, "with its configuration neither authority nor name matters")
	require.Len(t, h.Degraded, 1)

	h, err = check(admin.HealthQuery{URL: own.URL, CAFile: authority.File(t), ServerName: "orders.example"})
	require.NoError(t, err)
	require.Empty(t, h.Degraded)
	require.Equal(t, 1, h.DegradedParts)

	other, _ := authority.Issue(t, "other").Files(t)
	for _, wrong := range []admin.HealthQuery{
		{URL: own.URL},
		{URL: own.URL, CAFile: authority.File(t)},
		{URL: own.URL, CAFile: testkafka.NewAuthority(t).File(t), ServerName: "orders.example"},
		{URL: own.URL, CertFile: other},
	} {
		_, err := check(wrong)
		require.Error(t, err, "%+v", wrong)
	}
}
