package connection

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/internal/base/bearer"
)

// TokenSource supplies OAuth bearer tokens, as kafka.TokenSource does.
type TokenSource = interface {
	Token(ctx context.Context) (string, error)
}

// tokenCache is a TokenSource that replaces its token in the background; see package token.
type tokenCache interface {
	Refresh() error
	Rejected(token string)
}

// tokenFile is a TokenSource that reads a file, which another process renews.
type tokenFile struct{ *credential.File[string] }

// Token implements TokenSource.
func (f tokenFile) Token(context.Context) (string, error) { return f.Now(), nil }

func (s *Security) openTokens() error {
	var err error
	if s.extensions, err = bearer.ParseExtensions(s.opts.Extensions); err != nil {
		return withKey("kafka.sasl.oauth.extensions", err)
	}
	s.tokens = s.opts.Tokens
	if s.tokens != nil {
		return nil
	}
	if s.opts.TokenFile == "" {
		return fmt.Errorf("SASL mechanism %s needs a token source or a token file", s.opts.Mechanism)
	}
	file, err := credential.OpenSecret("kafka.sasl.oauth.token", s.opts.TokenFile, logReload(s.log, "kafka.sasl.oauth.token_file"))
	s.tokens = tokenFile{file}
	return withKey("kafka.sasl.oauth.token_file", err)
}

// refreshToken lets the OAuth token cache renew its token.
// It runs before each Kafka request, so that a fresh token is ready when a login needs one.
func (s *Security) refreshToken() {
	if s == nil {
		return
	}
	cache, ok := s.tokens.(tokenCache)
	if !ok {
		return
	}
	err := cache.Refresh()
	switch failing := err != nil; {
	case s.refreshFailing.Swap(failing) == failing:
	case failing:
		s.log.Warn("cannot get a new SASL token: retrying; logins fail without an unexpired one", zap.Error(err))
	default:
		s.log.Info("got a new SASL token again")
	}
}

// linkTokens supplies OAUTHBEARER tokens to one connection, for its login and its reauthentications.
type linkTokens struct {
	link *Link
	sent atomic.Pointer[string]
}

// Token implements sarama.AccessTokenProvider. It stops waiting for a token if the connection is aborted.
func (p *linkTokens) Token() (*sarama.AccessToken, error) {
	s := p.link.security
	token, err := s.tokens.Token(p.link.ctx)
	switch {
	case p.link.ctx.Err() != nil:
		return nil, ErrAborted
	case err != nil:
		return nil, &tokenError{err}
	case !bearer.Valid(token):
		return nil, &tokenError{errors.New("the SASL token is empty, or has spaces or characters that are not ASCII: check " + s.tokenKeys())}
	}
	p.sent.Store(&token)
	return &sarama.AccessToken{Token: token, Extensions: s.extensions}, nil
}

// tokenError is a failure to get a token. It has no Unwrap, so that a network failure at the token issuer is
// not mistaken for one at the broker.
type tokenError struct{ err error }

func (e *tokenError) Error() string { return e.err.Error() }

// requestID matches the request id at the start of Amazon MSK's error messages, which differs each time.
var requestID = regexp.MustCompile(`^\[[0-9a-f-]+\]: `)

// rejected tells the token cache that the broker rejected the token, and returns an error text for the user.
func (p *linkTokens) rejected(err error) string {
	s := p.link.security
	var token string
	if sent := p.sent.Load(); sent != nil {
		token = *sent
	}
	if cache, ok := s.tokens.(tokenCache); ok {
		cache.Rejected(token)
	}
	if expiry := bearer.Expiry(token); !expiry.IsZero() && expiry.Before(time.Now()) {
		return fmt.Sprintf("the broker rejected the SASL token, which expired at %s: check %s", formatTime(expiry), s.tokenKeys())
	}
	_, message, _ := strings.Cut(err.Error(), sarama.ErrSASLAuthenticationFailed.Error()+": ")
	if message != "" {
		message = " (" + bearer.Quote(requestID.ReplaceAllString(message, ""), token) + ")"
	}
	return fmt.Sprintf("the broker rejected the SASL token%s: check %s", message, s.tokenKeys())
}

func (s *Security) tokenKeys() string {
	switch {
	case s.opts.Mechanism == mechanismMSK:
		return "kafka.sasl.aws.region, and that the IAM policy allows kafka-cluster:Connect"
	case s.opts.Tokens == nil:
		return "kafka.sasl.oauth.token_file and the process that renews it"
	}
	return "audience, scope and extensions in kafka.sasl.oauth, and the broker's log"
}
