package admin

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"syscall"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/internal/base/textfile"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/setup"
)

// Health is the response of /readyz, and part of /v1/status. Ready is false only if the process cannot work at all. If one
// partition, topic or component fails, the process stays ready and is reported as degraded.
type Health struct {
	Ready         bool              `json:"ready"`
	Why           string            `json:"why,omitempty"`            // why it is not ready
	DegradedParts int               `json:"degraded_parts,omitempty"` // the number of entries in Degraded, even if that is omitted
	Degraded      []kafkaio.Trouble `json:"degraded,omitempty"`       // omitted for requests without the HTTP bearer token
}

// HealthQuery has the address and credentials for querying a running process.
type HealthQuery struct {
	URL string
	// Token is the bearer token for the process's HTTP server. If a required token is missing, the response omits the
	// reasons why the process is degraded.
	Token string
	// CAFile has the certificate authorities to trust. Empty means the system's.
	CAFile string
	// ServerName is the name that the server's certificate must have. Empty means the URL's host.
	ServerName string
	// CertFile pins the server's certificate, whatever its issuer and names. It is ignored if CAFile or
	// ServerName is set.
	CertFile string
}

// OwnHealth returns the CheckHealth query for the scheduler that runs on this machine with configuration c.
func OwnHealth(c *config.Config) (HealthQuery, error) {
	host, port, err := net.SplitHostPort(c.HTTP.Listen)
	if err != nil {
		return HealthQuery{}, fmt.Errorf("%w: http.listen is %q", ErrAddress, c.HTTP.Listen)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	q := HealthQuery{URL: "http://" + net.JoinHostPort(host, port), CertFile: c.HTTP.TLS.CertFile}
	if c.HTTP.TLS.Enabled() {
		q.URL = "https://" + net.JoinHostPort(host, port)
	}
	token, err := setup.Secret("http.token", c.HTTP.Token, c.HTTP.TokenFile, zap.NewNop())
	if err == nil && token == nil {
		token, err = setup.Secret("http.read_token", c.HTTP.ReadToken, c.HTTP.ReadTokenFile, zap.NewNop())
	}
	if err != nil {
		return HealthQuery{}, err
	}
	if token != nil {
		q.Token = token()
	}
	return q, nil
}

// tlsConfig returns the TLS settings that verify the server as q specifies.
func (q HealthQuery) tlsConfig() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: q.ServerName}
	if q.CAFile != "" {
		file, err := credential.OpenAuthorities(q.CAFile, nil)
		if err != nil {
			return nil, err
		}
		c.RootCAs = file.Now()
	}
	if q.CertFile != "" && q.CAFile == "" && q.ServerName == "" {
		own, err := textfile.Read(q.CertFile)
		if err != nil {
			return nil, fmt.Errorf("read http.tls.cert_file: %w", err)
		}
		c.InsecureSkipVerify = true // VerifyConnection is stricter: it accepts only the pinned certificate.
		c.VerifyConnection = func(s tls.ConnectionState) error {
			leaf := firstCertificate(own)
			if leaf == nil || len(s.PeerCertificates) == 0 || !bytes.Equal(leaf, s.PeerCertificates[0].Raw) {
				return errors.New("the server's certificate is not the one in http.tls.cert_file")
			}
			return nil
		}
	}
	return c, nil
}

func (q HealthQuery) client() (*http.Client, error) {
	c, err := q.tlsConfig()
	if err != nil {
		return nil, err
	}
	return &http.Client{
		Transport: &http.Transport{TLSClientConfig: c, DisableKeepAlives: true},
		// Do not follow redirects, which could leak the bearer token. A scheduler never sends one.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// firstCertificate returns the first certificate in PEM text, or nil.
func firstCertificate(text []byte) []byte {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return block.Bytes
		}
	}
	return nil
}

// CheckHealth queries /readyz of a running process. It returns an error only if the response is missing or unreadable,
// not if the process is unready.
func CheckHealth(ctx context.Context, q HealthQuery) (Health, error) {
	u, err := parseAddress(q.URL)
	if err != nil {
		return Health{}, err
	}
	u = u.JoinPath("readyz")
	req, err := newGet(ctx, u.String(), q.Token)
	if err != nil {
		return Health{}, fmt.Errorf("query %s: %w", u, err)
	}
	client, err := q.client()
	if err != nil {
		return Health{}, fmt.Errorf("query %s: %w", u, err)
	}
	resp, err := client.Do(req)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return Health{}, fmt.Errorf("query %s: nothing listens there (is the scheduler running, and http.listen this address?)", u)
	case err != nil:
		return Health{}, fmt.Errorf("query %s: %w", u, err)
	}
	defer func() { _ = resp.Body.Close() }()
	const maxBody = 4 << 20
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return Health{}, fmt.Errorf("query %s: %w", u, err)
	}
	var h Health
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusServiceUnavailable {
		return Health{}, fmt.Errorf("query %s: the response is %s: is this a scheduler?", u, resp.Status)
	}
	if err := json.Unmarshal(body, &h); err != nil {
		return Health{}, fmt.Errorf("query %s: the response is not from a scheduler: %w", u, err)
	}
	return h, nil
}

// ErrAddress means that an address is not an HTTP or HTTPS URL.
var ErrAddress = errors.New("want the address of a scheduler's HTTP server")

func parseAddress(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, fmt.Errorf("%w: %q, such as http://127.0.0.1:8080", ErrAddress, address)
	}
	return u, nil
}

func newGet(ctx context.Context, address, token string) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err == nil && token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req, err
}
