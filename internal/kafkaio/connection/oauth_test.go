package connection

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/testing/testkafka"
)

type tokenFunc func(context.Context) (string, error)

func (f tokenFunc) Token(ctx context.Context) (string, error) { return f(ctx) }

// cachedToken is a fake token cache that records which token was rejected.
type cachedToken struct {
	err      error
	rejected string
}

func (c *cachedToken) Token(context.Context) (string, error) { return "geheim", nil }
func (c *cachedToken) Refresh() error                        { return c.err }
func (c *cachedToken) Rejected(token string)                 { c.rejected = token }

func oauthConn(t *testing.T, b testkafka.Endpoint, o SecurityOptions) *Conn {
	t.Helper()
	o.Mechanism, o.LoginTimeout = "oauthbearer", time.Hour
	options := Options{Brokers: b.Addrs(), ConnectTimeout: time.Hour, Security: NewSecurity(o, zap.NewNop())}
	require.NoError(t, options.Validate())
	c := open(t, options, Delivery).NewConn(options.Config("test"), b.Addrs()[0])
	t.Cleanup(c.Close)
	return c
}

func TestLoginRereadsTokenFile(t *testing.T) {
	b, messages := testkafka.Fake(t), make(chan string, 1)
	b.AcceptLogins(0, func(message string) error { messages <- message; return nil })
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte("first"), 0o600))
	c := oauthConn(t, b, SecurityOptions{TokenFile: path, Extensions: "logicalCluster=lkc-1, identityPoolId=pool-2"})

	for _, step := range [][2]string{{"first", "first"}, {"second\r\n", "second"}, {"", "second"}} {
		require.NoError(t, os.WriteFile(path, []byte(step[0]), 0o600))
		require.NoError(t, c.open(t.Context()))
		c.Close()
		require.Equal(t, "n,,\x01auth=Bearer "+step[1]+"\x01identityPoolId=pool-2\x01logicalCluster=lkc-1\x01\x01", <-messages)
	}
}

func TestFailedLoginDoesNotLeakTokenInError(t *testing.T) {
	b, cache := testkafka.Fake(t), &cachedToken{}
	b.AcceptLogins(0, func(string) error { return errors.New("[0a1b-2c]: geheim is denied") })

	err := oauthConn(t, b, SecurityOptions{Tokens: cache}).open(t.Context())

	require.ErrorIs(t, err, ErrLogin)
	require.ErrorContains(t, err, `the broker rejected the SASL token ("*** is denied"): check audience`)
	require.Equal(t, "geheim", cache.rejected)
}

func TestUnreachableOAuthIssuerIsReportedAsLoginError(t *testing.T) {
	b := testkafka.Fake(t)
	b.AcceptLogins(0, func(string) error { return nil })
	down := tokenFunc(func(context.Context) (string, error) { return "", fmt.Errorf("ask the issuer: %w", syscall.ECONNRESET) })
	l := oauthConn(t, b, SecurityOptions{Tokens: down}).handle
	defer l.Close()

	_, err := l.findCoordinator(t.Context(), coordinatorKey{name: "g"})

	require.ErrorIs(t, err, ErrLogin)
	require.ErrorContains(t, err, "cannot log in: connect to broker "+b.Addrs()[0]+": ask the issuer: connection reset by peer")
}

func TestCancelledOpenStopsWaitingForOAuthToken(t *testing.T) {
	b := testkafka.Fake(t)
	b.AcceptLogins(0, func(string) error { return nil })
	ctx, cancel := context.WithCancel(t.Context())
	c := oauthConn(t, b, SecurityOptions{Tokens: tokenFunc(func(ctx context.Context) (string, error) {
		cancel()
		<-ctx.Done()
		return "", ctx.Err()
	})})
	var err error

	testkafka.RequireReturns(t, func() { err = c.open(ctx) })

	require.ErrorIs(t, err, context.Canceled)
}

func TestReauthFailureIsTransportError(t *testing.T) {
	b := testkafka.Fake(t)
	var refuse atomic.Bool
	b.AcceptLogins(time.Millisecond, func(string) error {
		if refuse.Load() {
			return errors.New("Session too short")
		}
		return nil
	})
	c := oauthConn(t, b, SecurityOptions{Tokens: &cachedToken{}})
	require.NoError(t, c.open(t.Context()))
	refuse.Store(true)

	var err error
	for err == nil {
		err = c.Do(t.Context(), time.Hour, Call((*sarama.Broker).ListGroups, &sarama.ListGroupsRequest{}, new(*sarama.ListGroupsResponse)))
	}

	require.ErrorContains(t, err, `reauthenticate: the broker rejected the SASL token ("Session too short")`)
	require.True(t, IsTransport(err))
	require.NotErrorAs(t, err, new(sarama.KError))
}

func TestTokenRefreshFailureLoggedOnce(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	cache := &cachedToken{}
	s := NewSecurity(SecurityOptions{Mechanism: "oauthbearer", Tokens: cache}, zap.New(core))

	for _, cache.err = range []error{nil, errors.New("down"), errors.New("down"), nil, nil} {
		s.refreshToken()
	}

	require.Equal(t, 2, logs.Len())
	require.True(t, strings.HasPrefix(logs.All()[0].Message, "cannot get a new SASL token"))
}

func TestInvalidOAuthOptionsAreRejected(t *testing.T) {
	for want, o := range map[string]SecurityOptions{
		"needs a token source or a token file":         {Mechanism: "oauthbearer"},
		"kafka.sasl.oauth.token_file: read /none":      {Mechanism: "oauthbearer", TokenFile: "/none"},
		"kafka.sasl.oauth.extensions: want name=value": {Mechanism: "oauthbearer", Tokens: &cachedToken{}, Extensions: "a"},
		"aws-msk-iam requires TLS":                     {Mechanism: "aws-msk-iam", Tokens: &cachedToken{}},
	} {
		require.ErrorContains(t, Options{Brokers: []string{"a:1"}, Security: NewSecurity(o, zap.NewNop())}.Validate(), want)
	}
}
