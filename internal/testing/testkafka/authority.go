package testkafka

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Authority is a certificate authority. A secured broker trusts only the one that Cluster.Authority returns.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	pem  []byte
	// intermediate means that a certificate's chain includes this CA.
	intermediate bool
}

// Certificate is a certificate and its private key, both in PEM.
type Certificate struct{ Cert, Key []byte }

// Validity is an option that changes a certificate's validity period or host names.
type Validity func(*x509.Certificate)

// Expired makes a certificate expire an hour ago.
func Expired() Validity {
	return func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }
}

// ValidFor replaces the host names of a server certificate.
func ValidFor(names ...string) Validity {
	return func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = names, nil }
}

// NewAuthority creates a CA that no broker trusts.
func NewAuthority(t testing.TB) *Authority {
	t.Helper()
	a, err := newAuthority()
	require.NoError(t, err)
	return a
}

// Intermediate creates a CA whose certificate a has signed.
func (a *Authority) Intermediate(t testing.TB, as ...Validity) *Authority {
	t.Helper()
	sub, err := newAuthorityUnder(a, as...)
	require.NoError(t, err)
	return sub
}

func newAuthority() (*Authority, error) { return newAuthorityUnder(nil) }

// newAuthorityUnder creates a CA, which is a root if parent is nil.
func newAuthorityUnder(parent *Authority, as ...Validity) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	template := certificate("test authority")
	template.IsCA, template.BasicConstraintsValid = true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature
	signer := &Authority{cert: template, key: key}
	if parent != nil {
		signer = parent
		template.Subject.CommonName = "test intermediate"
		ValidFor()(template)
	}
	for _, change := range as {
		change(template)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.cert, key.Public(), signer.key)
	if err != nil {
		return nil, fmt.Errorf("make an authority: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read our own certificate: %w", err)
	}
	return &Authority{cert: cert, key: key, pem: encode("CERTIFICATE", der), intermediate: parent != nil}, nil
}

// certificate returns a template for a certificate of localhost. It is valid from a day ago until a day from now.
func certificate(name string) *x509.Certificate {
	serial, _ := rand.Int(rand.Reader, big.NewInt(1<<62)) // crypto/rand never fails.
	return &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    time.Now().Add(-24 * time.Hour),
		NotAfter:     time.Now().Add(24 * time.Hour),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:     []string{"localhost"},
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
	}
}

// PEM returns the CA's own certificate.
func (a *Authority) PEM() []byte { return a.pem }

// Issue creates a certificate. A broker takes its common name as the user name. As a server certificate it is
// valid for localhost and 127.0.0.1.
func (a *Authority) Issue(t testing.TB, name string, as ...Validity) Certificate {
	t.Helper()
	c, err := a.issue(name, as...)
	require.NoError(t, err)
	return c
}

func (a *Authority) issue(name string, as ...Validity) (Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Certificate{}, fmt.Errorf("make a key: %w", err)
	}
	template := certificate(name)
	for _, change := range as {
		change(template)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return Certificate{}, fmt.Errorf("issue a certificate for %s: %w", name, err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Certificate{}, fmt.Errorf("encode a key: %w", err)
	}
	chain := encode("CERTIFICATE", der)
	if a.intermediate {
		chain = append(chain, a.pem...)
	}
	return Certificate{Cert: chain, Key: encode("PRIVATE KEY", private)}, nil
}

// Files writes the certificate and its key into the test's temporary directory, and returns their paths.
func (c Certificate) Files(t testing.TB) (cert, key string) {
	t.Helper()
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	c.Write(t, cert, key)
	return cert, key
}

// Write writes the certificate and its key to the given paths, replacing existing files.
func (c Certificate) Write(t testing.TB, cert, key string) {
	t.Helper()
	require.NoError(t, os.WriteFile(cert, c.Cert, 0o600))
	require.NoError(t, os.WriteFile(key, c.Key, 0o600))
}

// File writes the CA's certificate into the test's temporary directory, and returns its path.
func (a *Authority) File(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(path, a.pem, 0o600))
	return path
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
