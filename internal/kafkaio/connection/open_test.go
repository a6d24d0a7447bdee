package connection

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testkafka"
)

func withPassword(loginTimeout time.Duration) *Security {
	return NewSecurity(SecurityOptions{Mechanism: "plain", Username: "me", Password: func() string { return "x" }, LoginTimeout: loginTimeout}, zap.NewNop())
}

// requireOpenError checks that opening a connection fails with the wanted text. It retries, because a busy
// machine may exceed a short connect timeout.
func requireOpenError(t *testing.T, o Options, want string) (err error) {
	t.Helper()
	for deadline := time.Now().Add(testkafka.Timeout); time.Now().Before(deadline); {
		testkafka.RequireReturns(t, func() { err = NewLink(o.Config("test"), o.Brokers[0]).Open(0) })
		if require.Error(t, err); errors.Is(err, ErrLogin) {
			break
		}
	}
	require.ErrorContains(t, err, want)
	return err
}

func TestLoginRefusedAfterConnectTimeoutIsReportedAsSASLError(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.AcceptLogins(0, testkafka.SlowLogin(t, 400*time.Millisecond, errors.New("wrong password")))
	o := Options{Brokers: b.Addrs(), ConnectTimeout: 200 * time.Millisecond, Security: withPassword(time.Hour)}

	err := requireOpenError(t, o, `SASL authentication failed for "me"`)

	require.NotContains(t, Unreachable(errors.Join(err)).Error(), "kafka.brokers")
}

func TestLoginTimeoutErrorNamesSetting(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.AcceptLogins(0, testkafka.SlowLogin(t, time.Hour, nil))
	o := Options{Brokers: b.Addrs(), ConnectTimeout: 200 * time.Millisecond, Security: withPassword(300 * time.Millisecond)}

	_ = requireOpenError(t, o, "the broker answers, but the SASL login did not finish within 300ms: check the broker's log, or raise kafka.sasl.timeout")
}

func TestLoginMayTakeLongerThanReadTimeout(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.AcceptLogins(0, testkafka.SlowLogin(t, 100*time.Millisecond, nil))
	config := Options{ConnectTimeout: time.Hour, Security: withPassword(time.Hour)}.Config("test")
	config.Net.ReadTimeout = time.Millisecond
	l := NewLink(config, b.Addrs()[0])
	defer l.Close()

	require.NoError(t, l.Open(0))
}

func TestPlaintextLoginToTLSListenerSuggestsEnablingTLS(t *testing.T) {
	t.Parallel()
	addr := server(t, func(conn net.Conn) {
		_, _ = conn.Read(make([]byte, 1024))
		_, _ = conn.Write([]byte{0x15, 3, 3, 0, 2, 2, 0x50}) // the TLS alert that Kafka sends to a plaintext client
	})
	o := Options{ConnectTimeout: time.Hour, Security: withPassword(time.Hour)}

	err := NewLink(o.Config("test"), addr).Open(0)

	require.ErrorContains(t, err, "if the listener uses TLS, set kafka.tls.enabled")
}

func TestDisconnectDuringLoginFailsLogin(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.ControlKey(saslHandshakeKey, func(kmsg.Request) (kmsg.Response, error, bool) { return nil, errors.New("hang up"), true })
	o := Options{Brokers: b.Addrs(), ConnectTimeout: time.Hour, Security: withPassword(time.Hour)}

	_ = requireOpenError(t, o, "the broker closed the connection during the SASL login")
}

func TestHungBrokerHitsConnectTimeout(t *testing.T) {
	t.Parallel()
	o := Options{Dialer: testkafka.SilentPipe(func() {}), ConnectTimeout: 50 * time.Millisecond, Security: withPassword(time.Hour)}
	var err error

	testkafka.RequireReturns(t, func() { err = NewLink(o.Config("test"), "silent:1").Open(0) })

	require.ErrorContains(t, err, "no answer within 50ms (kafka.connect_timeout)")
	require.True(t, IsTimeout(err))
	require.NotErrorIs(t, err, ErrLogin)
}
