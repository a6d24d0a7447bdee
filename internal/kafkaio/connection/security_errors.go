package connection

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

type handshakeError struct{ err error }

func (e *handshakeError) Error() string { return "TLS handshake: " + e.err.Error() }

func (e *handshakeError) Unwrap() error { return e.err }

// explainOpening turns a TLS or SASL failure into a message that names the setting to check and is the same on every attempt.
func (l *Link) explainOpening(err error) error {
	if text := l.explainLogin(err); text != "" {
		return loginFailure(text, err)
	}
	switch s := l.security; {
	case l.loginBegun.Load() && closedByBroker(err):
		return loginFailure("the broker closed the connection during the SASL login: check the credentials in kafka.sasl and the broker's log", err)
	case l.refusedAtOnce(err):
		const text = "the broker closed a new connection immediately, although earlier ones worked: unless it is restarting, raise its "
		return &transportError{text: text + connectionLimit, hasHint: true, err: err}
	case s != nil && s.opts.TLS:
		if text := s.explainTLS(err); text != "" {
			return &transportError{text: text, hasHint: true, err: err}
		}
	case closedByBroker(err):
		return &transportError{text: "the broker closed the connection immediately: if the listener uses TLS, set kafka.tls.enabled; if not, check its " + connectionLimit, hasHint: true, err: err}
	}
	return err
}

// connectionLimit is the brokers' setting that makes them accept a connection and close it at once.
const connectionLimit = "max.connections.per.ip"

// refusedAtOnce reports whether a broker closed the connection before its first answer, although the same settings worked before.
func (l *Link) refusedAtOnce(err error) bool {
	workedBefore := l.pool != nil && l.pool.client.accepted.Load()
	afterHandshake := l.security != nil && l.security.opts.TLS && !errors.As(err, new(*handshakeError))
	return workedBefore && closedByBroker(err) && !afterHandshake
}

// explainFirst adds advice to the error of a connection's first request. A SASL listener closes the
// connection at the first request that comes without a login.
func explainFirst(s *Security, err error) error {
	if closedByBroker(err) && (s == nil || s.mechanism == "") {
		return &transportError{text: "the broker closed the connection at the first request: if the listener requires SASL, set kafka.sasl.mechanism", hasHint: true, err: err}
	}
	return err
}

// closedByBroker reports whether the broker closed the connection or sent an undecodable response, such as a
// TLS alert on a plaintext connection.
func closedByBroker(err error) bool {
	var garbled sarama.PacketDecodingError
	return errors.As(err, &garbled) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// explainLogin returns an error text with advice for a failed SASL login, or "" for any other error.
func (l *Link) explainLogin(err error) string {
	var ours *loginError
	var noToken *tokenError
	switch s := l.security; {
	case s == nil || s.mechanism == "":
		return ""
	case errors.As(err, &noToken):
		return noToken.Error()
	case errors.Is(err, sarama.ErrSASLAuthenticationFailed) && s.tokens != nil:
		return l.tokens.rejected(err)
	case errors.Is(err, sarama.ErrSASLAuthenticationFailed) && s.kerberos != nil:
		return l.ticketRejected(err)
	case errors.Is(err, sarama.ErrSASLAuthenticationFailed):
		return fmt.Sprintf("SASL authentication failed for %q: check kafka.sasl.username and %s", s.opts.Username, s.passwordKey())
	case errors.Is(err, sarama.ErrUnsupportedSASLMechanism):
		return fmt.Sprintf("the listener does not support SASL mechanism %s: check kafka.sasl.mechanism", s.opts.Mechanism)
	case errors.Is(err, sarama.ErrIllegalSASLState):
		return "the listener does not use SASL: set kafka.sasl.mechanism to none, or another port in kafka.brokers"
	case errors.As(err, &ours):
		return fmt.Sprintf("SCRAM verification of the broker failed for %q: check kafka.sasl.username and %s", s.opts.Username, s.passwordKey())
	}
	return ""
}

func (s *Security) passwordKey() string {
	if s.opts.Password == nil {
		return "kafka.sasl.password_file"
	}
	return "kafka.sasl.password"
}

func (s *Security) explainTLS(err error) string {
	if text := s.explainCertificate(err); text != "" {
		return text
	}
	var handshake *handshakeError
	var header tls.RecordHeaderError
	var remote *net.OpError
	refused := errors.As(err, &remote) && remote.Op == "remote error"
	key, file := s.identity()
	switch closed := closedByBroker(err); {
	case (refused || closed) && s.expired() != "":
		return s.expired()
	case refused && file == "":
		return fmt.Sprintf("the broker ended the TLS handshake (%v): if it requires a client certificate, set kafka.tls.cert_file and kafka.tls.key_file, or kafka.tls.keystore_file", remote.Err)
	case refused:
		return fmt.Sprintf("the broker rejected the client certificate (%v): check %s (%s)", remote.Err, key, file)
	case errors.As(err, &header), closed && errors.As(err, &handshake):
		return "the listener does not use TLS: check kafka.tls.enabled and the port in kafka.brokers, or else the broker's " + connectionLimit
	case closed && file == "":
		return "the broker closed the connection after the TLS handshake: if it requires a client certificate, set kafka.tls.cert_file and kafka.tls.key_file, or kafka.tls.keystore_file"
	case closed:
		return "the broker closed the connection after the TLS handshake: check whether it trusts the certificate in " + key
	}
	return ""
}

func (s *Security) explainCertificate(err error) string {
	var name x509.HostnameError
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var other *tls.CertificateVerificationError
	key, file := s.trust()
	switch {
	case errors.As(err, &name):
		return s.explainName(name)
	case errors.As(err, &unknown) && file == "":
		return "the broker's certificate is not signed by a CA that this system trusts: set kafka.tls.ca_file or kafka.tls.truststore_file"
	case errors.As(err, &unknown):
		return "the broker's certificate is not signed by a CA in " + key + ": check " + file
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert.IsCA:
		return fmt.Sprintf("the broker's CA certificate is valid only from %s to %s: check %s and the clock of this machine", formatTime(invalid.Cert.NotBefore), formatTime(invalid.Cert.NotAfter), key)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Sprintf("the broker's certificate is valid only from %s to %s: renew it on the broker (%s is not the cause), or check the clock of this machine", formatTime(invalid.Cert.NotBefore), formatTime(invalid.Cert.NotAfter), key)
	case errors.As(err, &other):
		return fmt.Sprintf("the broker's certificate cannot be accepted (%v): check %s", other.Err, key)
	}
	return ""
}

func (s *Security) explainName(err x509.HostnameError) string {
	c := err.Certificate
	if len(c.DNSNames) > 0 || len(c.IPAddresses) > 0 && !isHostName(c.Subject.CommonName) {
		return fmt.Sprintf("the broker's certificate is valid for %s, not for %q: set kafka.tls.server_name, or use one of those names in kafka.brokers", namesOf(c), err.Host)
	}
	found := fmt.Sprintf("the broker's certificate has no DNS name, but the common name %.100q", c.Subject.CommonName)
	if !isHostName(c.Subject.CommonName) {
		return fmt.Sprintf("%s, which is no host name: reissue it with the subject alternative name %q", found, err.Host)
	}
	var fixes []string
	if !s.opts.AllowCommonName {
		fixes = append(fixes, "kafka.tls.allow_common_name to true")
	}
	if byName := (x509.Certificate{DNSNames: []string{c.Subject.CommonName}}); byName.VerifyHostname(err.Host) != nil {
		fixes = append(fixes, "kafka.tls.server_name to that name")
	}
	return fmt.Sprintf("%s: set %s, or reissue it with the subject alternative name %q", found, strings.Join(fixes, " and "), err.Host)
}

// isHostName reports whether a common name could be the value of kafka.tls.server_name and match it.
func isHostName(name string) bool {
	return name != "" && net.ParseIP(name) == nil && !strings.ContainsAny(name, " /:@")
}

// expired returns a message if the client certificate has expired.
func (s *Security) expired() string {
	expiry := s.tls.Expiry()
	if expiry.IsZero() || time.Now().Before(expiry) {
		return ""
	}
	key, file := s.identity()
	return fmt.Sprintf("the client certificate expired at %s: renew %s (%s)", formatTime(expiry), key, file)
}

// trust returns the configuration key and the path of the file with the trusted CA certificates.
func (s *Security) trust() (key, file string) {
	if file := s.opts.Stores.TruststoreFile; file != "" {
		return "kafka.tls.truststore_file", file
	}
	return "kafka.tls.ca_file", s.opts.CAFile
}

// identity returns the configuration key and the file of the client certificate.
func (s *Security) identity() (key, file string) {
	if file := s.opts.Stores.KeystoreFile; file != "" {
		return "kafka.tls.keystore_file", file
	}
	return "kafka.tls.cert_file", s.opts.CertFile
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// namesOf formats the host names and addresses in a certificate. It quotes and limits them, because they are
// untrusted input.
func namesOf(c *x509.Certificate) string {
	const most = 5
	names := append([]string(nil), c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) > most {
		return fmt.Sprintf("%q and %d more", names[:most], len(names)-most)
	}
	return fmt.Sprintf("%q", names)
}
