package setup

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func TestSchemaRegistryClientUsesTLSAndRereadsCredentials(t *testing.T) {
	ca, file := testkafka.NewAuthority(t), filepath.Join(t.TempDir(), "secret")
	pair, err := tls.LoadX509KeyPair(ca.Issue(t, "localhost").Files(t))
	require.NoError(t, err)
	clients := x509.NewCertPool()
	clients.AppendCertsFromPEM(ca.PEM())
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user+":"+password != "me:right" && r.Header.Get("Authorization") != "Bearer right" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = w.Write([]byte(`["AVRO"]`))
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients}
	server.StartTLS()
	defer server.Close()
	store := filepath.Join(t.TempDir(), "client.p12")
	require.NoError(t, os.WriteFile(store, ca.PKCS12(t, ca.Issue(t, "client"), "changeit"), 0o600))

	for _, r := range []config.SchemaRegistry{{Username: "me", PasswordFile: file}, {TokenFile: file}} {
		require.NoError(t, os.WriteFile(file, []byte("wrong-one\n"), 0o600))
		r.URL, r.Timeout = server.URL, time.Minute
		r.TLS = config.KafkaTLS{CAFile: ca.File(t), ServerName: "localhost", KeystoreFile: store, KeystorePassword: "changeit"}
		c, err := SchemaRegistry(&config.Config{SchemaRegistry: r}, zap.NewNop())
		require.NoError(t, err)
		require.EqualError(t, c.Check(t.Context()), "it answered 401 Unauthorized; check the credentials in schema_registry")
		require.NoError(t, os.WriteFile(file, []byte("right\n"), 0o600))
		require.NoError(t, c.Check(t.Context()))

		r.TLS = config.KafkaTLS{}
		c, err = SchemaRegistry(&config.Config{SchemaRegistry: r}, zap.NewNop())
		require.NoError(t, err)
		require.ErrorContains(t, c.Check(t.Context()), "certificate")
	}
}
