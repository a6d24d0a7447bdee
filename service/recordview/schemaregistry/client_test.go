package schemaregistry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/internal/testing/testregistry"
)

// patient is a timeout that a loaded machine does not reach.
const patient = 2 * time.Minute

func serve(t *testing.T, h http.HandlerFunc) *Client {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	c, err := New(Options{URLs: []string{server.URL}, Timeout: patient})
	require.NoError(t, err)
	return c
}

func TestSchemasAndFailedLookupsAreCached(t *testing.T) {
	f := newFixture(t)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			f.Decode(t.Context(), Value, f.avro, nil)
			f.Decode(t.Context(), Value, testregistry.Frame(999, nil), nil)
		})
	}
	all.Wait()
	require.Equal(t, 3, f.registry.Requests(), "the schema, its reference and the miss")
}

func TestNextRegistryIsTriedAfterATemporaryFailure(t *testing.T) {
	healthy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `["AVRO"]`) }))
	t.Cleanup(healthy.Close)
	for code, temporary := range map[int]bool{408: true, 429: true, 500: true, 502: true, 503: true, 504: true, 401: false, 404: false, 501: false} {
		failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }))
		t.Cleanup(failing.Close)
		check := func(urls ...string) error {
			c, err := New(Options{URLs: urls, Timeout: patient})
			require.NoError(t, err)
			return c.Check(t.Context())
		}
		require.Equal(t, temporary, check(failing.URL, healthy.URL) == nil, code)
		require.ErrorContains(t, check(failing.URL, failing.URL), fmt.Sprint("it answered ", code))
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestRegistryTimeoutMakesNextSchemaLookupsFailFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Options{URLs: []string{"http://registry.invalid"}})
		require.NoError(t, err)
		dead := false
		c.api, err = sr.NewClient(sr.URLs("http://registry.invalid"), sr.HTTPClient(&http.Client{Timeout: defaultTimeout, Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			if dead {
				<-r.Context().Done()
				return nil, r.Context().Err()
			}
			w := httptest.NewRecorder()
			fmt.Fprint(w, `{"schema":"\"int\""}`)
			return w.Result(), nil
		})}))
		require.NoError(t, err)
		decode := func(ctx context.Context, id int) error {
			return c.Decode(ctx, Value, testregistry.Frame(id, []byte{2}), nil).Err
		}
		require.NoError(t, decode(t.Context(), 1))

		dead = true
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NotErrorIs(t, decode(impatient, 2), ErrUnavailable)
		start := time.Now()
		for id := 2; id < 100; id++ {
			require.ErrorIs(t, decode(t.Context(), id), ErrUnavailable)
		}
		require.Equal(t, defaultTimeout, time.Since(start))
		require.NoError(t, decode(t.Context(), 1))

		dead = false
		<-time.After(retryAfter)
		require.NoError(t, decode(t.Context(), 2))
	})
}

func TestCertificateWithOnlyCommonNameErrorNamesTheSetting(t *testing.T) {
	refusal := func(c *x509.Certificate) string {
		return describe(&url.Error{Err: &tls.CertificateVerificationError{Err: x509.HostnameError{Certificate: c, Host: "registry"}}})
	}
	require.Contains(t, refusal(&x509.Certificate{Subject: pkix.Name{CommonName: "registry"}}), "schema_registry.tls.allow_common_name")
	require.NotContains(t, refusal(&x509.Certificate{Subject: pkix.Name{CommonName: "registry"}, DNSNames: []string{"other"}}), "allow_common_name")
	require.NotContains(t, refusal(&x509.Certificate{Subject: pkix.Name{CommonName: "other"}}), "allow_common_name")
}

func TestSchemaCacheLimitsEntryCountAndSize(t *testing.T) {
	c := &Client{cache: map[schemaID]entry{}}
	for id := range 2 * maxCached {
		c.store(schemaID{number: id}, entry{schema: &schema{size: 1}})
	}
	require.Len(t, c.cache, maxCached)
	for id := range 100 {
		c.store(schemaID{number: -1 - id}, entry{schema: &schema{size: maxSchemaText}})
	}
	require.LessOrEqual(t, c.size, maxCachedText)
}

func TestDecodeFailsOnCyclicOversizeOrInvalidRegistryReply(t *testing.T) {
	refers := func(w http.ResponseWriter, subject string) {
		fmt.Fprintf(w, `{"schema":"\"int\"","references":[{"name":"a","subject":%q,"version":1}]}`, subject)
	}
	n := 0
	for want, h := range map[string]http.HandlerFunc{
		"references itself": func(w http.ResponseWriter, _ *http.Request) { refers(w, "a") },
		"more than 200":     func(w http.ResponseWriter, _ *http.Request) { n++; refers(w, fmt.Sprint(n)) },
		"larger than 2 MiB": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, strings.Repeat(" ", 5<<20)) },
		"cannot compile":    func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"schema":"{"}`) },
		"302 Found":         func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) },
		"401 Unauthorized":  func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "hunter2", http.StatusUnauthorized) },
	} {
		err := serve(t, h).Decode(t.Context(), Value, testregistry.Frame(1, []byte{2}), nil).Err
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestSchemaCanImportEveryBundledProtobufFile(t *testing.T) {
	for name := range builtinTypes {
		_, err := compileProtobuf(t.Context(), fmt.Sprintf(`syntax = "proto3"; import %q;`, name), nil)
		require.NoError(t, err, name)
	}
}
