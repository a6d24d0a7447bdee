package connection

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/internal/auth/kerberos"
	"delay-scheduler/internal/base/rawsys"
)

// SecurityOptions mirrors kafka.SecurityOptions, which documents the fields.
type SecurityOptions struct {
	TLS               bool
	CAFile            string
	CertFile, KeyFile string
	ServerName        string
	AllowCommonName   bool
	Stores            credential.Stores
	Mechanism         string
	Username          string
	Password          func() string
	PasswordFile      string
	Kerberos          KerberosOptions
	Tokens            TokenSource
	TokenFile         string
	Extensions        string
	LoginTimeout      time.Duration
}

// Security holds the credentials that all connections share.
type Security struct {
	opts      SecurityOptions
	mechanism sarama.SASLMechanism // "": no SASL
	tls       *credential.TLS      // nil: no TLS
	password  func() string
	err       error // why the options are invalid; Options.Validate reports it
	log       *zap.Logger

	loginTimeout   time.Duration
	tokens         TokenSource // nil unless the mechanism is OAUTHBEARER
	extensions     map[string]string
	kerberos       *kerberos.Client // nil unless the mechanism is GSSAPI
	refreshFailing atomic.Bool      // a failed refresh of a token or a ticket was logged
}

// mechanismMSK names Amazon MSK's IAM login. It works like OAUTHBEARER, but its error messages have advice specific to MSK.
const mechanismMSK = "aws-msk-iam"

var mechanisms = map[string]sarama.SASLMechanism{
	"": "", "none": "",
	"plain":         sarama.SASLTypePlaintext,
	"scram-sha-256": sarama.SASLTypeSCRAMSHA256,
	"scram-sha-512": sarama.SASLTypeSCRAMSHA512,
	"oauthbearer":   sarama.SASLTypeOAuth,
	mechanismMSK:    sarama.SASLTypeOAuth,
	"gssapi":        sarama.SASLTypeGSSAPI,
}

// NewSecurity loads the TLS and SASL credentials, or returns nil if neither is enabled. See kafka.NewSecurity.
func NewSecurity(o SecurityOptions, log *zap.Logger) *Security {
	if !o.TLS && (o.Mechanism == "" || o.Mechanism == "none") {
		return nil
	}
	log = log.Named("security")
	s := &Security{opts: o, password: o.Password, log: log, loginTimeout: cmp.Or(o.LoginTimeout, DefaultLoginTimeout)}
	var errs []error
	var err error
	var known bool
	if s.mechanism, known = mechanisms[o.Mechanism]; !known {
		errs = append(errs, fmt.Errorf("unknown SASL mechanism %q: check kafka.sasl.mechanism", o.Mechanism))
	}
	if o.TLS {
		files := credential.TLSFiles{CAFile: o.CAFile, CertFile: o.CertFile, KeyFile: o.KeyFile, ServerName: o.ServerName, AllowCommonName: o.AllowCommonName, Stores: o.Stores}
		s.tls, err = credential.OpenTLS("kafka.tls", files, s.reloaded)
		errs = append(errs, err)
	}
	if o.LoginTimeout < 0 {
		errs = append(errs, fmt.Errorf("login timeout %v is negative: check kafka.sasl.timeout", o.LoginTimeout))
	}
	if o.Mechanism == mechanismMSK && !o.TLS {
		errs = append(errs, errors.New("SASL mechanism aws-msk-iam requires TLS: set kafka.tls.enabled"))
	}
	keytab := s.mechanism == sarama.SASLTypeGSSAPI && o.Kerberos.KeytabFile != ""
	if s.mechanism == sarama.SASLTypeOAuth {
		errs = append(errs, s.openTokens())
	} else if s.mechanism != "" && s.password == nil && !keytab {
		var file *credential.File[string]
		file, err = credential.OpenSecret("kafka.sasl.password", o.PasswordFile, logReload(log, "kafka.sasl.password_file"))
		errs = append(errs, withKey("kafka.sasl.password_file", err))
		if err == nil {
			s.password = file.Now
		}
	}
	if s.mechanism == sarama.SASLTypeGSSAPI {
		errs = append(errs, s.openKerberos())
	}
	s.err = errors.Join(errs...)
	return s
}

// Err returns why the options are invalid, or nil.
func (s *Security) Err() error {
	if s == nil {
		return nil
	}
	return s.err
}

func (s *Security) reloaded(key string, err error) { logReload(s.log, key)(err) }

func withKey(key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", key, err)
}

// logReload returns a callback that logs when a credential file becomes unusable or recovers.
func logReload(log *zap.Logger, key string) func(error) {
	return func(err error) {
		if err != nil {
			log.Warn("cannot reload a credential file: using its previous contents", zap.String("key", key), zap.Error(err))
			return
		}
		log.Info("the credential file is valid again", zap.String("key", key))
	}
}

// apply installs our TLS dialer in a sarama configuration; NewLink adds the SASL login.
// sarama's own TLS is not used, because it treats a failed certificate check as an open connection.
func (s *Security) apply(c *sarama.Config, base Dialer) {
	c.Net.Proxy.Enable = true
	c.Net.Proxy.Dialer = &securedDialer{security: s, base: base}
}

func (s *Security) login(l *Link) {
	c := &l.config
	if s.mechanism == "" {
		return
	}
	c.Net.SASL.Enable = true
	c.Net.SASL.Mechanism = s.mechanism
	if s.mechanism == sarama.SASLTypeOAuth {
		c.Net.SASL.TokenProvider = &l.tokens
		return
	}
	c.Net.SASL.User = s.opts.Username
	if s.kerberos != nil {
		c.Net.SASL.Mechanism = gssapiCarrier
		c.Net.SASL.Password = "unused"
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &gssapiClient{link: l} }
		return
	}
	c.Net.SASL.Password = s.password()
	c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &scramClient{hash: scramHashes[s.mechanism], password: s.password}
	}
}

type contextDialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

func dialWith(ctx context.Context, d Dialer, network, address string) (net.Conn, error) {
	if c, ok := d.(contextDialer); ok {
		conn, err := c.DialContext(ctx, network, address)
		return rawsys.Conn(conn), err
	}
	return d.Dial(network, address)
}

// securedDialer adds TLS, if enabled, to the connections of another dialer.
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
	encrypted := tls.Client(conn, d.security.tls.Config(host))
	if err := encrypted.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake error matters more
		return nil, &handshakeError{err}
	}
	return encrypted, nil
}

// securityOf returns the Security of a sarama configuration, or nil if it has neither TLS nor SASL.
func securityOf(c *sarama.Config) *Security {
	if secured, ok := c.Net.Proxy.Dialer.(*securedDialer); ok && c.Net.Proxy.Enable {
		return secured.security
	}
	return nil
}
