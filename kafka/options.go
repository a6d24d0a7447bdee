package kafka

import (
	"context"
	"net"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/internal/kafkaio/connection"
)

// Test for these errors with errors.Is.
var (
	// ErrUnknownTopic means that a topic does not exist.
	ErrUnknownTopic = connection.ErrUnknownTopic
	// ErrForbidden means that the cluster's ACLs deny an operation.
	ErrForbidden = connection.ErrForbidden
	// ErrClusterReplaced means that only another cluster than the first has answered for a minute. It ends RetryConsumer.Run. A new
	// consumer can use the other cluster.
	ErrClusterReplaced = connection.ErrClusterReplaced
)

// Options say how to reach a cluster. The options of every client embed them.
type Options struct {
	// Brokers are the bootstrap addresses, as host:port. An entry may have several, separated by commas.
	Brokers []string
	// ClientID is the prefix of each connection's client id; a role such as "fetch" is appended. Default: delay-scheduler.
	ClientID string
	// Version is the Kafka protocol version, such as 3.9 or 3.9.0. Default: 3.9.
	Version string
	// MetadataRefresh is the longest time until new topics and partitions are seen. Default: 30 s.
	MetadataRefresh time.Duration
	// Dialer opens connections. Default: plain TCP with a timeout.
	Dialer Dialer
	// Security adds TLS and SASL. Nil means neither.
	Security *Security
	// MaxDecompressedBatch limits the decompressed bytes of one fetched batch. Reading of a partition stops at a larger batch.
	// Default: 256 MiB.
	MaxDecompressedBatch int64
	// ProduceTimeout is the RequestTimeout of every producer that sets none. Default: 10 s.
	ProduceTimeout time.Duration
	// MaxRequestBytes limits a produce request, after compression. A record that does not fit
	// fails as kafkaio.TooLarge. It is at least 64 KiB. Default: no limit.
	MaxRequestBytes int
	// ConnectTimeout limits two steps of connecting, each separately: the dial with TLS, and the broker's first response.
	// Default: 2 s.
	ConnectTimeout time.Duration
}

func (o Options) forConnection() connection.Options {
	return connection.Options{
		Brokers: splitBrokers(o.Brokers), ClientID: o.ClientID, Version: o.Version, MetadataRefresh: o.MetadataRefresh,
		Dialer: o.Dialer, Security: (*connection.Security)(o.Security), MaxDecompressedBatch: o.MaxDecompressedBatch,
		ProduceTimeout: o.ProduceTimeout, MaxRequestBytes: o.MaxRequestBytes,
		ConnectTimeout: o.ConnectTimeout,
	}
}

func splitBrokers(entries []string) []string {
	var addrs []string
	for addr := range strings.SplitSeq(strings.Join(entries, ","), ",") {
		addr = strings.TrimSpace(addr)
		if addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// Dialer opens connections to brokers.
type Dialer interface {
	Dial(network, address string) (net.Conn, error)
}

// SecurityOptions configure TLS and SASL. All files are read again for every connection.
type SecurityOptions struct {
	// TLS encrypts connections.
	TLS bool
	// CAFile holds the CAs of the brokers' certificates. Default: the system's.
	CAFile string
	// CertFile and KeyFile are the optional client certificate.
	CertFile, KeyFile string
	// ServerName is the name to verify in the brokers' certificates. Default: each broker's host name.
	ServerName string
	// AllowCommonName accepts a broker certificate without DNS names if its common name matches.
	AllowCommonName bool
	// Stores are PKCS#12 or JKS stores to use instead of the PEM files, and the password of an encrypted KeyFile.
	Stores Stores

	// Mechanism is plain, scram-sha-256, scram-sha-512, gssapi, oauthbearer or aws-msk-iam, which is
	// oauthbearer with tokens from AWS's signer. None or empty disables SASL.
	Mechanism string
	Username  string
	// Password is a function so that printing the options does not show it. If it is nil,
	// PasswordFile is used.
	Password     func() string
	PasswordFile string
	// Kerberos configures gssapi, whose principal is Username. It needs a keytab or the password.
	Kerberos KerberosOptions

	// Tokens supplies the tokens of oauthbearer and aws-msk-iam. If it is nil, TokenFile is used.
	Tokens    TokenSource
	TokenFile string
	// Extensions are SASL extensions to send with each bearer token, as name=value pairs separated by commas.
	Extensions string
	// LoginTimeout bounds the SASL login, including the wait for a token. Default: 15 s.
	LoginTimeout time.Duration
}

// Stores name Java key stores and their passwords.
type Stores = credential.Stores

// KerberosOptions configure the SASL mechanism gssapi.
type KerberosOptions = struct {
	// KeytabFile holds the principal's keys.
	KeytabFile string
	// ServiceName is the first part of the brokers' principals. Default: kafka.
	ServiceName string
	// KDCs lists the realm's KDCs as host or host:port, separated by commas. If it is empty, ConfigFile is used.
	KDCs string
	// ConfigFile is a krb5.conf. Default: $KRB5_CONFIG, or /etc/krb5.conf.
	ConfigFile string
}

// TokenSource returns an unexpired bearer token. Every login and reauthentication calls it, from
// any goroutine, so it should cache. Its errors are logged and must not contain secrets.
type TokenSource = interface {
	Token(ctx context.Context) (string, error)
}

// Security holds the credentials that all connections share.
type Security connection.Security

// NewSecurity loads the certificate and credential files that o names. It returns nil if neither TLS nor SASL is
// enabled. Invalid options are reported later, by the client constructor that is given the result. If a file
// becomes unusable, its last good contents stay in use and one warning is logged. A nil logger sends it to slog.Default.
func NewSecurity(o SecurityOptions, log *zap.Logger) *Security {
	return (*Security)(connection.NewSecurity(connection.SecurityOptions(o), orSlog(log)))
}

// Err returns why the options of NewSecurity are invalid, or nil.
func (s *Security) Err() error { return (*connection.Security)(s).Err() }
