package schemaregistry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

func httpClient(o Options) *http.Client {
	t := &http.Transport{IdleConnTimeout: 30 * time.Second}
	if o.TLS == nil {
		t.Proxy = http.ProxyFromEnvironment
	} else {
		// Call o.TLS for each new connection, so that rotated certificates are used. No proxy is set in this case, because
		// net/http does not use DialTLSContext for the TLS connection through a proxy.
		t.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(addr)
			return (&tls.Dialer{NetDialer: &net.Dialer{Timeout: o.Timeout}, Config: o.TLS(host)}).DialContext(ctx, network, addr)
		}
	}
	return &http.Client{
		Transport: checkedTransport{t}, Timeout: o.Timeout,
		// Requests and credentials go to the configured URLs only.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// checkedTransport limits the size of responses. It turns a temporary failure into an error, since only then sr tries the next URL.
type checkedTransport struct{ http.RoundTripper }

func (t checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if isTemporary(resp.StatusCode) {
		_ = resp.Body.Close() // It is not read.
		return nil, &sr.ResponseError{Method: r.Method, StatusCode: resp.StatusCode}
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, 2*maxSchemaText) // Allow twice the limit, for JSON's escapes in the schema text.
	return resp, nil
}

func isTemporary(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

// requestError explains why fetching a schema failed; the parameter "what" names the schema. The error wraps ErrUnavailable if
// requests for other schemas would fail too.
func requestError(what string, err error) error {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fmt.Errorf("%s is larger than %d MiB", what, maxSchemaText>>20)
	}
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		switch e.StatusCode {
		case http.StatusNotFound:
			return fmt.Errorf("%w %s", ErrUnknownSchema, what)
		case http.StatusBadRequest, http.StatusForbidden, http.StatusUnprocessableEntity: // Not an outage: even a 403 may concern one subject only.
			return fmt.Errorf("the Schema Registry refuses to send %s: %s", what, describe(err))
		}
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, describe(err))
}

// describe explains a failed request. It leaves out the response's body, in which a proxy may repeat credentials.
func describe(err error) string {
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		status := fmt.Sprintf("it answered %d %s", e.StatusCode, http.StatusText(e.StatusCode))
		switch {
		case e.StatusCode == http.StatusUnauthorized || e.StatusCode == http.StatusForbidden:
			return status + "; check the credentials in schema_registry"
		case e.StatusCode < http.StatusInternalServerError && !isTemporary(e.StatusCode):
			return status + "; check schema_registry.url"
		}
		return status
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "it did not answer within schema_registry.timeout"
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok && matchesOnlyCommonName(e) {
		return "its certificate has the host's name only as the common name: set schema_registry.tls.allow_common_name to true, or reissue it"
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err.Error()
	}
	return err.Error()
}

func matchesOnlyCommonName(e x509.HostnameError) bool {
	byCommonName := x509.Certificate{DNSNames: []string{e.Certificate.Subject.CommonName}}
	return len(e.Certificate.DNSNames) == 0 && byCommonName.VerifyHostname(e.Host) == nil
}
