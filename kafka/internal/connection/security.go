package connection

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/credential"
)

// SecurityOptions mirrors kafka.SecurityOptions, which documents the fields.
type SecurityOptions struct {
	TLS               bool
	CAFile            string
	CertFile, KeyFile string
	ServerName        string
	Mechanism         string
	Username          string
	Password          func() string
	PasswordFile      string
}

// Security holds the credentials that all connections share.
type Security struct {
	opts        SecurityOptions
	mechanism   sarama.SASLMechanism // "": no SASL
	authorities *credential.File[*x509.CertPool]
	pair        *credential.File[*tls.Certificate]
	password    func() string
	err         error // reported by Options.Validate
}

var mechanisms = map[string]sarama.SASLMechanism{
	"": "", "none": "",
	"plain":         sarama.SASLTypePlaintext,
	"scram-sha-256": sarama.SASLTypeSCRAMSHA256,
	"scram-sha-512": sarama.SASLTypeSCRAMSHA512,
}

// NewSecurity implements kafka.NewSecurity.
func NewSecurity(o SecurityOptions, log *zap.Logger) *Security {
	if !o.TLS && (o.Mechanism == "" || o.Mechanism == "none") {
		return nil
	}
	s := &Security{opts: o, password: o.Password}
	log = log.Named("security")
	var errs []error
	var err error
	var known bool
	if s.mechanism, known = mechanisms[o.Mechanism]; !known {
		errs = append(errs, fmt.Errorf("unknown SASL mechanism %q: check kafka.sasl.mechanism", o.Mechanism))
	}
	if o.TLS && o.CAFile != "" {
		s.authorities, err = credential.OpenAuthorities(o.CAFile, logReload(log, "kafka.tls.ca_file"))
		errs = append(errs, withKey("kafka.tls.ca_file", err))
	}
	if o.TLS && o.CertFile != "" {
		s.pair, err = credential.OpenPair(o.CertFile, o.KeyFile, logReload(log, "kafka.tls.cert_file"))
		errs = append(errs, withKey("kafka.tls.cert_file", err))
	}
	if s.mechanism != "" && s.password == nil {
		var file *credential.File[string]
		file, err = credential.OpenSecret(o.PasswordFile, logReload(log, "kafka.sasl.password_file"))
		if errs = append(errs, withKey("kafka.sasl.password_file", err)); err == nil {
			s.password = file.Now
		}
	}
	s.err = errors.Join(errs...)
	return s
}

func withKey(key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", key, err)
}

// logReload logs when a credential file becomes unusable or recovers.
func logReload(log *zap.Logger, key string) func(error) {
	return func(err error) {
		if err != nil {
			log.Warn("cannot reload a credential file: using its previous contents", zap.String("key", key), zap.Error(err))
			return
		}
		log.Info("the credential file is valid again", zap.String("key", key))
	}
}

// apply does TLS in the dialer, because sarama treats a failed certificate check as an open connection.
func (s *Security) apply(c *sarama.Config, base Dialer) {
	c.Net.Proxy.Enable = true
	c.Net.Proxy.Dialer = &securedDialer{security: s, base: base}
	s.login(c)
}

// login puts the current SASL credentials into a configuration.
func (s *Security) login(c *sarama.Config) {
	if s.mechanism == "" {
		return
	}
	c.Net.SASL.Enable = true
	c.Net.SASL.Mechanism = s.mechanism
	c.Net.SASL.User = s.opts.Username
	c.Net.SASL.Password = s.password()
	c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &scramClient{hash: scramHashes[s.mechanism], password: s.password}
	}
}

// config uses the current contents of the certificate files.
func (s *Security) config(host string) *tls.Config {
	c := &tls.Config{ServerName: s.opts.ServerName, MinVersion: tls.VersionTLS12}
	if c.ServerName == "" {
		c.ServerName = host
	}
	if s.authorities != nil {
		c.RootCAs = s.authorities.Now()
	}
	if s.pair != nil {
		// Send it even if the broker lists another CA: the rejection is clearer than "no certificate".
		pair := s.pair.Now()
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }
	}
	return c
}

type contextDialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// dialWith honours ctx if the dialer supports it.
func dialWith(ctx context.Context, d Dialer, network, address string) (net.Conn, error) {
	if c, ok := d.(contextDialer); ok {
		return c.DialContext(ctx, network, address)
	}
	return d.Dial(network, address)
}

// securedDialer encrypts what another dialer opens.
type securedDialer struct {
	security *Security
	base     Dialer // nil: plain TCP
}

// Dial implements Dialer.
func (d *securedDialer) Dial(network, address string) (net.Conn, error) {
	return d.DialContext(context.Background(), network, address)
}

// DialContext implements contextDialer.
func (d *securedDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	base := d.base
	if base == nil {
		base = &net.Dialer{}
	}
	conn, err := dialWith(ctx, base, network, address)
	if err != nil || !d.security.opts.TLS {
		return conn, err
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	encrypted := tls.Client(conn, d.security.config(host))
	if err := encrypted.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake error matters more
		return nil, &handshakeError{err}
	}
	return encrypted, nil
}

// securityOf returns nil for a dialer without TLS and SASL.
func securityOf(d Dialer) *Security {
	if secured, ok := d.(*securedDialer); ok {
		return secured.security
	}
	return nil
}

// forConnection copies a role's configuration and refreshes its credentials.
func forConnection(config *sarama.Config) sarama.Config {
	c := *config
	if !c.Net.Proxy.Enable {
		return c
	}
	if s := securityOf(c.Net.Proxy.Dialer); s != nil {
		s.login(&c)
	}
	return c
}
