package credential

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
)

var errConstrained = errors.New("a CA of its chain has name constraints, so it needs a subject alternative name")

// allowCommonName replaces the verification of crypto/tls, which ignores the common name, with verifyServer.
func allowCommonName(c *tls.Config) {
	roots := c.RootCAs
	name := c.ServerName
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verifyServer(s.PeerCertificates, roots, name); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
}

// verifyServer verifies a server's chain and name. As in Java, the common name counts as a DNS name if the certificate has none.
func verifyServer(certificates []*x509.Certificate, roots *x509.CertPool, name string) error {
	leaf := certificates[0] // crypto/tls has refused an empty list.
	intermediates := x509.NewCertPool()
	for _, c := range certificates[1:] {
		intermediates.AddCert(c)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	if err != nil {
		return err
	}
	mismatch := leaf.VerifyHostname(name)
	if mismatch == nil || len(leaf.DNSNames) > 0 {
		return mismatch
	}
	byCommonName := x509.Certificate{DNSNames: []string{leaf.Subject.CommonName}}
	if byCommonName.VerifyHostname(name) != nil {
		return mismatch
	}
	// crypto/x509 does not apply name constraints to a common name, so a constrained CA could vouch for any host.
	if !slices.ContainsFunc(chains, isUnconstrained) {
		return errConstrained
	}
	return nil
}

func isUnconstrained(chain []*x509.Certificate) bool {
	return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains) > 0 })
}
