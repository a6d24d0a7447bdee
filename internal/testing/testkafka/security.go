package testkafka

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// The SASL mechanisms that a listener can offer.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER" // needs WithIssuer
	GSSAPI      = "GSSAPI"      // needs WithKDC
)

// Listener describes the security settings of a client listener.
type Listener struct {
	// TLS enables encryption, with a certificate signed by Cluster.Authority.
	TLS bool
	// ClientCert requires a client certificate signed by Cluster.Authority. Without SASL, its common name is the user.
	ClientCert bool
	// SASL lists the mechanisms with which clients must log in. If it is empty, there is no login.
	SASL []string
	// Server holds options for the broker's own certificate.
	Server []Validity
}

// Anonymous is the principal of a client without a login or a certificate.
const Anonymous = "ANONYMOUS"

const clientListener = "CLIENT"

// WithTLS encrypts the clients' listener.
func WithTLS() Option { return func(s *settings) { s.clients(func(l *Listener) { l.TLS = true }) } }

// WithClientCert encrypts the clients' listener and demands a certificate from clients.
func WithClientCert() Option {
	return func(s *settings) { s.clients(func(l *Listener) { l.TLS, l.ClientCert = true, true }) }
}

// WithSASL makes clients log in with one of the mechanisms. WithUser adds users; for SCRAM, so does Cluster.SetPassword.
func WithSASL(mechanisms ...string) Option {
	return func(s *settings) { s.clients(func(l *Listener) { l.SASL = mechanisms }) }
}

// WithListener adds another client listener, whose addresses Cluster.ListenerAddrs returns. The name must be in
// upper case.
func WithListener(name string, l Listener) Option {
	return func(s *settings) {
		s.listeners[name] = l
		s.secured = true
	}
}

// WithUser adds a user who can log in with PLAIN and with SCRAM.
func WithUser(name, password string) Option {
	return func(s *settings) { s.users[name] = password }
}

// WithACLs denies clients everything that Cluster.Grant has not granted. The nodes and this package's helpers are
// super users. A client without a login is the user Anonymous, who can get ACLs too.
func WithACLs() Option {
	return func(s *settings) { s.acls, s.secured = true, true }
}

func (s *settings) clients(change func(*Listener)) {
	l := s.listeners[clientListener]
	change(&l)
	s.listeners[clientListener] = l
	s.secured = true
}

// harness is the name of the super user for the brokers and for this package's admin clients. It logs in on the internal
// listener, which a test's security settings do not affect. Having a login keeps anonymous clients from sharing its rights.
const harness = "harness"

// secrets are the CA and the super user's password of a secured server.
type secrets struct {
	authority *Authority
	password  string // the super user's password
}

func newSecrets() (*secrets, error) {
	a, err := newAuthority()
	if err != nil {
		return nil, err
	}
	var random [16]byte
	_, _ = rand.Read(random[:]) // crypto/rand never fails.
	return &secrets{authority: a, password: hex.EncodeToString(random[:])}, nil
}

func (s *Server) harnessOpts() []kgo.Opt {
	if s.secrets == nil {
		return nil
	}
	return []kgo.Opt{kgo.SASL(plain.Auth{User: harness, Pass: s.secrets.password}.AsMechanism())}
}

func (l Listener) protocol() string {
	switch {
	case l.TLS && len(l.SASL) > 0:
		return "SASL_SSL"
	case l.TLS:
		return "SSL"
	case len(l.SASL) > 0:
		return "SASL_PLAINTEXT"
	}
	return "PLAINTEXT"
}

// secure writes a node's certificates and returns its security properties.
func (s settings) secure(n *node, secrets *secrets) (map[string]string, error) {
	jaas := fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q user_%s=%q;",
		harness, secrets.password, harness, secrets.password)
	p := map[string]string{
		"sasl.mechanism.inter.broker.protocol":           Plain,
		"sasl.mechanism.controller.protocol":             Plain,
		"listener.name.internal.sasl.enabled.mechanisms": Plain,
		"listener.name.internal.plain.sasl.jaas.config":  jaas,
		// The controller listener, which only the brokers use, has the same login as the internal listener.
		"listener.name.controller.sasl.enabled.mechanisms": Plain,
		"listener.name.controller.plain.sasl.jaas.config":  jaas,
		"ssl.principal.mapping.rules":                      "RULE:^CN=([^,]+).*$/$1/,DEFAULT",
	}
	if s.acls {
		p["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		p["super.users"] = "User:" + harness
		p["allow.everyone.if.no.acl.found"] = "false"
	}
	protocols := []string{"INTERNAL:SASL_PLAINTEXT", "CONTROLLER:SASL_PLAINTEXT"}
	for _, name := range s.listenerNames() {
		l := s.listeners[name]
		protocols = append(protocols, name+":"+l.protocol())
		prefix := "listener.name." + strings.ToLower(name) + "."
		maps.Copy(p, s.sasl(l, prefix))
		if !l.TLS {
			continue
		}
		encrypted, err := l.encrypt(filepath.Join(n.dir, strings.ToLower(name)), prefix, secrets.authority)
		if err != nil {
			return nil, err
		}
		maps.Copy(p, encrypted)
	}
	p["listener.security.protocol.map"] = strings.Join(protocols, ",")
	return p, nil
}

func (s settings) sasl(l Listener, prefix string) map[string]string {
	if len(l.SASL) == 0 {
		return nil
	}
	p := map[string]string{prefix + "sasl.enabled.mechanisms": strings.Join(l.SASL, ",")}
	for _, mechanism := range l.SASL {
		key := prefix + strings.ToLower(mechanism) + ".sasl.jaas.config"
		p[key] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
		if mechanism == OAuthBearer {
			maps.Copy(p, s.oauthProperties(prefix))
		}
		if mechanism == GSSAPI {
			p[key], p["sasl.kerberos.service.name"] = s.kerberosLogin, "kafka"
		}
		if mechanism == Plain {
			var users strings.Builder
			for _, name := range slices.Sorted(maps.Keys(s.users)) {
				fmt.Fprintf(&users, " user_%s=%q", name, s.users[name])
			}
			p[key] = "org.apache.kafka.common.security.plain.PlainLoginModule required" + users.String() + ";"
		}
	}
	return p
}

func (l Listener) encrypt(dir, prefix string, a *Authority) (map[string]string, error) {
	server, err := a.issue("broker", l.Server...)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make a directory for keys: %w", err)
	}
	keystore, truststore := filepath.Join(dir, "keystore.pem"), filepath.Join(dir, "truststore.pem")
	for path, content := range map[string][]byte{
		keystore:   append(slices.Clone(server.Key), server.Cert...),
		truststore: a.pem,
	} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			return nil, fmt.Errorf("write the keys of a listener: %w", err)
		}
	}
	auth := "none"
	if l.ClientCert {
		auth = "required"
	}
	return map[string]string{
		prefix + "ssl.keystore.type":       "PEM",
		prefix + "ssl.keystore.location":   keystore,
		prefix + "ssl.truststore.type":     "PEM",
		prefix + "ssl.truststore.location": truststore,
		prefix + "ssl.client.auth":         auth,
	}, nil
}

// listenerNames returns the names of the client listeners, with clientListener first.
func (s settings) listenerNames() []string {
	names := []string{clientListener}
	for _, name := range slices.Sorted(maps.Keys(s.listeners)) {
		if name != clientListener {
			names = append(names, name)
		}
	}
	return names
}
