package connection

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testkafka"
)

func TestSecurityErrorsNameConfigKeys(t *testing.T) {
	err := Options{Brokers: []string{"a:1"}, Security: NewSecurity(SecurityOptions{
		TLS: true, CAFile: "/none/ca", CertFile: "/none/cert", KeyFile: "/none/key", Mechanism: "digest",
	}, zap.NewNop())}.Validate()
	for _, want := range []string{`SASL mechanism "digest"`, "kafka.tls.ca_file: read /none/ca: ", "kafka.tls.cert_file: read /none/cert: "} {
		require.ErrorContains(t, err, want)
	}
	err = Options{Brokers: []string{"a:1"}, Security: NewSecurity(SecurityOptions{Mechanism: "plain", PasswordFile: "/none/pw"}, zap.NewNop())}.Validate()
	require.ErrorContains(t, err, "kafka.sasl.password_file: read /none/pw: ")
	require.Nil(t, NewSecurity(SecurityOptions{Mechanism: "none"}, zap.NewNop()))
}

func TestNewConnectionRereadsPassword(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(path, []byte("first"), 0o600))
	o := Options{Brokers: []string{"a:1"}, Security: NewSecurity(SecurityOptions{Mechanism: "plain", Username: "me", PasswordFile: path}, zap.NewNop())}
	role := o.Config("fetch")
	require.NoError(t, role.Validate())
	earlier := NewLink(role, "a:1")

	require.NoError(t, os.WriteFile(path, []byte("second"), 0o600))

	require.Equal(t, "second", NewLink(role, "a:1").config.Net.SASL.Password)
	require.Equal(t, "first", earlier.config.Net.SASL.Password, "what other connections read is not changed")
}

// server starts a TCP listener that calls serve for each connection.
func server(t *testing.T, serve func(net.Conn)) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serve(conn)
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
	return l.Addr().String()
}

// greeted returns a connection handler that completes the TLS handshake and then closes.
func greeted(t *testing.T, c testkafka.Certificate) func(net.Conn) {
	pair, err := tls.X509KeyPair(c.Cert, c.Key)
	require.NoError(t, err)
	return func(conn net.Conn) {
		_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
		_ = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}).Handshake()
	}
}

func TestCertErrorsNameConfigKey(t *testing.T) {
	authority, stranger := testkafka.NewAuthority(t), testkafka.NewAuthority(t)
	ca := authority.File(t)
	oldCert, oldKey := authority.Issue(t, "me", testkafka.Expired()).Files(t)
	good := authority.Issue(t, "broker")
	hangUp := func(conn net.Conn) { _, _ = conn.Read(make([]byte, 1)) }
	for name, tt := range map[string]struct {
		serve func(net.Conn)
		o     SecurityOptions
		want  string
	}{
		"unknown authority": {greeted(t, stranger.Issue(t, "broker")), SecurityOptions{CAFile: ca}, "the broker's certificate is not signed by a CA in kafka.tls.ca_file: check " + ca},
		"system's":          {greeted(t, good), SecurityOptions{}, "set kafka.tls.ca_file"},
		"expired":           {greeted(t, authority.Issue(t, "broker", testkafka.Expired())), SecurityOptions{CAFile: ca}, "the broker's certificate is valid only from "},
		"name":              {greeted(t, authority.Issue(t, "broker", testkafka.ValidFor("kafka.example"))), SecurityOptions{CAFile: ca}, `is valid for ["kafka.example"], not for "127.0.0.1": set kafka.tls.server_name`},
		"server_name":       {greeted(t, good), SecurityOptions{CAFile: ca, ServerName: "other.example"}, `, not for "other.example": set kafka.tls.server_name`},
		"plaintext port":    {hangUp, SecurityOptions{CAFile: ca}, "does not use TLS: check kafka.tls.enabled and the port in kafka.brokers"},
		"ours expired":      {greeted(t, good), SecurityOptions{CAFile: ca, CertFile: oldCert, KeyFile: oldKey}, "the client certificate expired at "},
		"wants ours":        {greeted(t, good), SecurityOptions{CAFile: ca}, "set kafka.tls.cert_file and kafka.tls.key_file"},
	} {
		t.Run(name, func(t *testing.T) {
			tt.o.TLS = true
			addr := server(t, tt.serve)
			config := Options{Brokers: []string{addr}, Security: NewSecurity(tt.o, zap.NewNop())}.Config("test")

			require.ErrorContains(t, NewLink(config, addr).Open(5*time.Second), tt.want)
		})
	}
	t.Run("TLS port without TLS", func(t *testing.T) {
		addr := server(t, greeted(t, good))
		config := Options{Brokers: []string{addr}}.Config("test")
		require.ErrorContains(t, NewLink(config, addr).Open(5*time.Second), "if the listener uses TLS, set kafka.tls.enabled")
	})
}

func TestF92AdviceForCertificateWithOnlyCommonNameIsTrue(t *testing.T) {
	authority := testkafka.NewAuthority(t)
	open := func(commonName string, o SecurityOptions) error {
		o.TLS, o.CAFile = true, authority.File(t)
		addr := server(t, greeted(t, authority.Issue(t, commonName, testkafka.ValidFor())))
		config := Options{Brokers: []string{addr}, Security: NewSecurity(o, zap.NewNop())}.Config("test")
		return NewLink(config, addr).Open(5 * time.Second)
	}
	require.ErrorContains(t, open("kafka", SecurityOptions{}), `"kafka": set kafka.tls.allow_common_name to true and kafka.tls.server_name to that name, or`)
	require.ErrorContains(t, open("kafka", SecurityOptions{ServerName: "kafka"}), `"kafka": set kafka.tls.allow_common_name to true, or`)
	require.ErrorContains(t, open("kafka", SecurityOptions{AllowCommonName: true}), `"kafka": set kafka.tls.server_name to that name, or`)
	require.ErrorContains(t, open("kafka", SecurityOptions{AllowCommonName: true, ServerName: "kafka"}), "closed the connection after the TLS handshake")
	for _, name := range []string{"Kafka Broker", "127.0.0.1", ""} {
		require.ErrorContains(t, open(name, SecurityOptions{AllowCommonName: true}), "which is no host name: reissue it")
	}
}

func TestAbortInterruptsTLSHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *Link
		o := Options{Dialer: testkafka.SilentPipe(func() { l.Abort() }), Security: NewSecurity(SecurityOptions{TLS: true}, zap.NewNop())}
		l = NewLink(o.Config("test"), "silent:1")
		began := time.Now()
		require.Error(t, l.Open(time.Minute))
		require.Zero(t, time.Since(began))
	})
}

func TestConnectionCountsAsClosedAfterTLSCloseNotify(t *testing.T) {
	authority := testkafka.NewAuthority(t)
	issued := authority.Issue(t, "broker")
	pair, err := tls.X509KeyPair(issued.Cert, issued.Key)
	require.NoError(t, err)
	end := make(chan struct{})
	addr := server(t, func(conn net.Conn) {
		encrypted := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true})
		_ = encrypted.Handshake()
		<-end
		_ = encrypted.CloseWrite() // the connection itself stays open
		_, _ = conn.Read(make([]byte, 1))
	})
	s := NewSecurity(SecurityOptions{TLS: true, CAFile: authority.File(t)}, zap.NewNop())
	conn, err := (&securedDialer{security: s}).Dial("tcp", addr)
	require.NoError(t, err)
	defer conn.Close()
	require.False(t, peerClosed(conn))

	close(end)

	require.Eventually(t, func() bool { return peerClosed(conn) }, time.Minute, time.Millisecond)
}
