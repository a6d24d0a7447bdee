package token

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/internal/base/bearer"
)

// assumedLifetime is a token's lifetime if neither the issuer's response nor the token itself has an expiry.
const assumedLifetime = 5 * time.Minute

// ClientCredentials fetches tokens with the OAuth 2.0 client credentials grant. Every fetch rereads the configured files.
type ClientCredentials struct {
	TokenURL   string
	ClientID   string
	Secret     func() string // used if SecretFile is empty
	SecretFile string
	Scopes     []string
	Audience   string
	CAFile     string // empty: the system's CAs
}

// Fetch asks the issuer for a token.
func (c ClientCredentials) Fetch(ctx context.Context) (Token, error) {
	token, err := c.fetch(ctx)
	if err != nil {
		// Leave the URL's query out of the error, because it may contain an API key.
		endpoint, _, _ := strings.Cut(c.TokenURL, "?")
		return Token{}, fmt.Errorf("get an OAuth token from %s: %w", endpoint, err)
	}
	return token, nil
}

func (c ClientCredentials) fetch(ctx context.Context) (Token, error) {
	secret, err := c.secret()
	if err != nil {
		return Token{}, err
	}
	client, err := c.httpClient()
	if err != nil {
		return Token{}, err
	}
	grant := clientcredentials.Config{TokenURL: c.TokenURL, ClientID: c.ClientID, ClientSecret: secret, Scopes: c.Scopes}
	if c.Audience != "" {
		grant.EndpointParams = url.Values{"audience": {c.Audience}}
	}
	got, err := grant.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	if err != nil {
		// Do not wrap err: it contains the response body, which may repeat the secret.
		return Token{}, errors.New(c.explain(err, secret))
	}
	if !bearer.Valid(got.AccessToken) {
		return Token{}, errors.New("the access token has spaces or characters that are not ASCII: check the issuer")
	}
	// Prefer the response's expires_in to the JWT's exp claim, which depends on the issuer's clock.
	token := Token{Value: got.AccessToken, Expiry: got.Expiry}
	if token.Expiry.IsZero() {
		token.Expiry = bearer.Expiry(token.Value)
	}
	if token.Expiry.IsZero() {
		token.Expiry = time.Now().Add(assumedLifetime)
	}
	return token, nil
}

func (c ClientCredentials) secret() (string, error) {
	if c.SecretFile == "" {
		return c.Secret(), nil
	}
	file, err := credential.OpenSecret("kafka.sasl.oauth.client_secret", c.SecretFile, nil)
	if err != nil {
		return "", fmt.Errorf("kafka.sasl.oauth.client_secret_file: %w", err)
	}
	return file.Now(), nil
}

func (c ClientCredentials) httpClient() (*http.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		file, err := credential.OpenAuthorities(c.CAFile, nil)
		if err != nil {
			return nil, fmt.Errorf("kafka.sasl.oauth.ca_file: %w", err)
		}
		config.RootCAs = file.Now()
	}
	return &http.Client{
		Transport: wholeSeconds{&http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true}},
		// Do not follow redirects, which could send the client secret to another host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// wholeSeconds is an HTTP transport that drops the fraction of expires_in from responses. Google's local
// auth server for Kafka sends a fraction, which package oauth2 refuses.
type wholeSeconds struct{ http.RoundTripper }

var fractionalExpiry = regexp.MustCompile(`("expires_in"\s*:\s*"?[0-9]+)\.[0-9]+`)

// RoundTrip implements http.RoundTripper.
func (w wholeSeconds) RoundTrip(req *http.Request) (*http.Response, error) {
	const maxBody = 1 << 20 // as in package oauth2
	resp, err := w.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	_ = resp.Body.Close()
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(fractionalExpiry.ReplaceAll(body, []byte("$1"))))
	return resp, nil
}

// explain describes a failed token request. It leaves out details that vary between attempts, so that a repeated failure has the
// same text and is logged only once.
func (c ClientCredentials) explain(err error, secret string) string {
	const checkIssuer = ": check kafka.sasl.oauth.token_url and that the issuer is up"
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return c.explainResponse(refusal, secret)
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Sprintf("the issuer's certificate cannot be accepted (%v): check kafka.sasl.oauth.ca_file", untrusted.Err)
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return "cannot resolve the host (" + dns.Err + "): check kafka.sasl.oauth.token_url"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error() + checkIssuer
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("no answer within %v%s", fetchTimeout, checkIssuer)
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		return bearer.Quote(request.Err.Error(), secret) + checkIssuer
	}
	return "the response has no access token: check that kafka.sasl.oauth.token_url is the token endpoint"
}

func (c ClientCredentials) explainResponse(r *oauth2.RetrieveError, secret string) string {
	status := r.Response.StatusCode
	text := fmt.Sprintf("the issuer answered HTTP %d", status)
	if r.ErrorCode != "" {
		// Cut off the trace id and timestamp that Microsoft Entra ID appends, which differ in every response.
		description, _, _ := strings.Cut(r.ErrorDescription, "Trace ID:")
		said := strings.TrimSuffix(strings.TrimSpace(r.ErrorCode+": "+description), ":")
		text += " " + bearer.Quote(said, secret, url.QueryEscape(secret))
	}
	secretKey := "client_secret"
	if c.SecretFile != "" {
		secretKey += "_file"
	}
	switch {
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests:
		return text + ": check the issuer"
	case r.ErrorCode == "invalid_client", status == http.StatusUnauthorized:
		return text + ": check kafka.sasl.oauth.client_id and kafka.sasl.oauth." + secretKey
	case r.ErrorCode != "":
		return text + ": check kafka.sasl.oauth.scope, kafka.sasl.oauth.audience and the client's grants at the issuer"
	}
	return text + ": check that kafka.sasl.oauth.token_url is the token endpoint"
}
