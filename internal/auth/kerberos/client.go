// Package kerberos logs in to Kafka brokers by SASL GSSAPI (RFC 4752), with a keytab or a password.
//
// A Client owns one service ticket for each broker, and all connections share it. The package starts no goroutine:
// a login fetches the ticket that it needs. No error contains a password or a key.
//
// gokrb5 provides the messages, the cryptography and the keytab format. Its client is not used, because that one cannot
// be cancelled, does not limit the size of a response, and reduces the KDC's error codes to text.
package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	krbconfig "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"

	"delay-scheduler/internal/auth/credential"
)

// The configuration keys that this package's error messages refer to.
const (
	KeyPrincipal = "kafka.sasl.username"
	KeyKeytab    = "kafka.sasl.kerberos.keytab_file"
	KeyKDCs      = "kafka.sasl.kerberos.kdcs"
	KeyConfig    = "kafka.sasl.kerberos.config_file"
)

// Options configure a Client. The fields without a comment are documented on config.Kerberos.
type Options struct {
	Principal string // name[/instance][@REALM]
	// Password returns the current password. It is used if there is no keytab.
	Password func() string
	// PasswordKey is the configuration key of the password.
	PasswordKey string

	KeytabFile, ServiceName, KDCs, ConfigFile string

	// Reloaded is called with an error when the keytab or krb5.conf becomes unusable, and with nil when it is valid again. It may
	// be nil.
	Reloaded func(key string, err error)
	// Fetched is called with the result of each ticket request to the KDC. It may be nil.
	Fetched func(err error)
}

// Client gets and keeps service tickets. It is safe for concurrent use.
type Client struct {
	o           Options
	name, realm string
	config      func() *krbconfig.Config
	keytab      *credential.File[*keytab.Keytab] // nil: the password is used
	kdcs        transport
	tickets     *cache
}

// Open returns a Client. It reads the keytab and krb5.conf, but does not contact the KDC. Its errors are
// credential.SettingErrors.
func Open(o Options) (*Client, error) {
	o.ServiceName = cmp.Or(o.ServiceName, "kafka")
	c := &Client{o: o, kdcs: transport{lookupSRV: net.DefaultResolver.LookupSRV}}
	c.tickets = newCache(c.fetch)
	var qualified bool
	c.name, c.realm, qualified = strings.Cut(o.Principal, "@")
	if c.name == "" || qualified && c.realm == "" || strings.Contains(c.realm, "@") || !qualified && o.KDCs != "" {
		return nil, &credential.SettingError{Key: KeyPrincipal, Err: errors.New("want a principal with its realm, such as scheduler@EXAMPLE.COM")}
	}
	if err := c.openConfig(); err != nil {
		return nil, err
	}
	if o.KeytabFile != "" {
		var err error
		if c.keytab, err = credential.Open(c.reloaded(KeyKeytab), c.parseKeytab, o.KeytabFile); err != nil {
			return nil, &credential.SettingError{Key: KeyKeytab, Err: err}
		}
	}
	return c, nil
}

// openConfig finds out where the KDCs are, and the realm if the principal has none.
func (c *Client) openConfig() error {
	if c.o.KDCs != "" {
		config, err := configOf(c.realm, c.o.KDCs)
		if err != nil {
			return &credential.SettingError{Key: KeyKDCs, Err: err}
		}
		c.config = func() *krbconfig.Config { return config }
		c.kdcs.setting = KeyKDCs
		return nil
	}
	path := cmp.Or(c.o.ConfigFile, defaultConfigFile())
	file, err := credential.Open(c.reloaded(KeyConfig), c.parseConfig, path)
	if err != nil {
		if c.o.ConfigFile == "" {
			err = fmt.Errorf("want a krb5.conf, or the KDCs in %s: %w", KeyKDCs, err)
		}
		return &credential.SettingError{Key: KeyConfig, Err: err}
	}
	c.config = file.Now
	c.kdcs.setting = "the kdc lines in " + path
	c.realm = cmp.Or(c.realm, file.Now().LibDefaults.DefaultRealm)
	return nil
}

func defaultConfigFile() string {
	if paths := filepath.SplitList(os.Getenv("KRB5_CONFIG")); len(paths) > 0 {
		return paths[0]
	}
	return "/etc/krb5.conf"
}

func (c *Client) reloaded(key string) func(error) {
	return func(err error) {
		if c.o.Reloaded != nil {
			c.o.Reloaded(key, err)
		}
	}
}

// Principal returns the client's principal with its realm.
func (c *Client) Principal() string { return c.name + "@" + c.realm }

// Service returns the principal of the broker on host, without a realm. The name is not looked up in DNS.
func (c *Client) Service(host string) string {
	return c.o.ServiceName + "/" + strings.ToLower(strings.TrimSuffix(host, "."))
}

// secret is the client's keytab or password. Two values compare equal unless the keytab file or the password has changed.
type secret struct {
	keytab   *keytab.Keytab
	password string
}

func (c *Client) secret() secret {
	if c.keytab != nil {
		return secret{keytab: c.keytab.Now()}
	}
	return secret{password: c.o.Password()}
}

// Begin starts a login to the broker on host. It asks the KDC if the broker's ticket is missing or past half of its lifetime. If
// that request fails while the old ticket is still valid, Begin uses the old ticket, and only Options.Fetched gets the error.
func (c *Client) Begin(ctx context.Context, host string) (*Exchange, error) {
	t, err := c.tickets.get(ctx, c.Service(host), c.secret())
	if t == nil {
		return nil, err
	}
	return &Exchange{client: c, ticket: t}, nil
}

// Rejected tells the client that the broker on host refused its ticket, so that it gets a new one soon.
// The broker's key may have changed.
func (c *Client) Rejected(host string) { c.tickets.rejected(c.Service(host)) }
