package credential

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/internal/auth/credential/internal/keystore"
)

// Password is an optional password, given directly or in a file.
type Password struct {
	// Value returns the password, unless File is set. It is a function so that printing the struct does not reveal the password.
	Value func() string
	File  string
}

// Stores holds the paths of a key store and a trust store, and the passwords of the stores and the private
// key. A store may be PKCS#12, JKS or PEM; the format is detected from its content.
type Stores struct {
	// TruststoreFile holds the CAs of the servers' certificates.
	TruststoreFile     string
	TruststorePassword Password
	// KeystoreFile holds the client's keys and certificates.
	KeystoreFile     string
	KeystorePassword Password
	// KeyAlias selects one key of the key store. Default: the first valid one that the server accepts.
	KeyAlias string
	// KeyPassword decrypts a key in the key store or in a PEM file. Default: the key store's password.
	KeyPassword Password
}

// TLSFiles name the files of a TLS client. All are optional. A store takes precedence over the PEM files.
type TLSFiles struct {
	CAFile            string
	CertFile, KeyFile string
	ServerName        string
	// AllowCommonName accepts a server certificate without DNS names if its common name matches.
	AllowCommonName bool
	Stores
}

// SettingError says why the credential that a configuration key names cannot be used.
type SettingError struct {
	Key string // the configuration key, such as kafka.tls.ca_file
	Err error
}

// Error implements error.
func (e *SettingError) Error() string { return e.Key + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *SettingError) Unwrap() error { return e.Err }

// TLS holds the CAs and the certificates of a TLS client.
type TLS struct {
	serverName  string
	commonName  bool
	authorities *File[*x509.CertPool]    // nil means the system's CAs
	identities  *File[[]tls.Certificate] // nil: no client certificate
}

// OpenTLS reads a client's TLS files. Its error joins a SettingError for each unusable file. section is the prefix of the
// configuration keys in those errors, such as kafka.tls. report receives errors from later reloads (see Open), and may be nil.
func OpenTLS(section string, f TLSFiles, report func(key string, err error)) (*TLS, error) {
	t := &TLS{serverName: f.ServerName, commonName: f.AllowCommonName}
	var trustErr, identityErr error
	switch {
	case f.TruststoreFile != "":
		t.authorities, trustErr = openSetting(section, "truststore_file", report, []Password{f.TruststorePassword}, []string{f.TruststoreFile},
			func(passwords []string, contents [][]byte) (*x509.CertPool, error) {
				return keystore.Authorities(contents[0], passwords[0])
			})
	case f.CAFile != "":
		t.authorities, trustErr = openSetting(section, "ca_file", report, nil, []string{f.CAFile},
			func(_ []string, contents [][]byte) (*x509.CertPool, error) {
				return keystore.Authorities(contents[0], "")
			})
	}
	switch {
	case f.KeystoreFile != "":
		t.identities, identityErr = openSetting(section, "keystore_file", report, []Password{f.KeystorePassword, f.KeyPassword}, []string{f.KeystoreFile},
			func(passwords []string, contents [][]byte) ([]tls.Certificate, error) {
				return keystore.Identities(contents[0], passwords[0], passwords[1], f.KeyAlias)
			})
	case f.CertFile != "":
		t.identities, identityErr = openSetting(section, "cert_file", report, []Password{f.KeyPassword}, []string{f.CertFile, f.KeyFile}, parseEncryptedPair)
	}
	if err := errors.Join(trustErr, identityErr); err != nil {
		return nil, err
	}
	return t, nil
}

func parseEncryptedPair(passwords []string, contents [][]byte) ([]tls.Certificate, error) {
	key, err := keystore.Decrypt(contents[1], passwords[0])
	if err != nil {
		return nil, err
	}
	pair, err := parsePair(contents[0], key)
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{*pair}, nil
}

// openSetting opens the files of one TLS setting together with their password files. They are reloaded as
// one credential, so an operator can replace a store and its password in either order.
func openSetting[T any](section, name string, report func(string, error), passwords []Password, paths []string,
	parse func(passwords []string, contents [][]byte) (T, error),
) (*File[T], error) {
	key := section + "." + name
	var passwordFiles []string
	for _, p := range passwords {
		if p.File != "" {
			passwordFiles = append(passwordFiles, p.File)
		}
	}
	var reloaded func(error)
	if report != nil {
		reloaded = func(err error) { report(key, err) }
	}
	file, err := Open(reloaded, refuseTruncated(func(contents ...[]byte) (value T, err error) {
		texts := make([]string, len(passwords))
		for i, p := range passwords {
			if p.File != "" {
				if texts[i], err = parseSecret(contents[0]); err != nil {
					return value, fmt.Errorf("its password file %s: %w", p.File, err)
				}
				contents = contents[1:]
			} else if p.Value != nil {
				texts[i] = p.Value()
			}
		}
		value, err = parse(texts, contents)
		return value, withFix(err, section, name)
	}), append(passwordFiles, paths...)...)
	if err != nil {
		return nil, &SettingError{key, err}
	}
	return file, nil
}

// withFix extends an error about a password or an alias with the configuration key that the user should check.
func withFix(err error, section, name string) error {
	fix := "check %[1]s.key_password_file or key_password"
	switch {
	case errors.Is(err, keystore.ErrKeyPassword):
	case errors.Is(err, keystore.ErrAlias):
		fix = "check %[1]s.key_alias"
	case !errors.Is(err, keystore.ErrStorePassword):
		return err
	case name == "keystore_file":
		fix = "check %[1]s.keystore_password_file or keystore_password"
	case name == "truststore_file":
		fix = "check %[1]s.truststore_password_file or truststore_password"
	default:
		fix = "name a store with a password in %[1]s.truststore_file"
	}
	return fmt.Errorf("%w: %s", err, fmt.Sprintf(fix, section))
}

// Config rereads the files and returns the configuration for one connection to host.
func (t *TLS) Config(host string) *tls.Config {
	c := &tls.Config{ServerName: cmp.Or(t.serverName, host), MinVersion: tls.VersionTLS12}
	if t.authorities != nil {
		c.RootCAs = t.authorities.Now()
	}
	if t.commonName {
		allowCommonName(c)
	}
	if t.identities != nil {
		identities := t.identities.Now()
		c.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return choose(identities, request, time.Now()), nil
		}
	}
	return c
}

// choose returns the first client certificate that is valid now and that the server's request allows. If there
// is none, it returns one anyway, because the server's rejection is a clearer error than "no certificate".
func choose(identities []tls.Certificate, request *tls.CertificateRequestInfo, now time.Time) *tls.Certificate {
	var outdated *tls.Certificate
	for i := range identities {
		switch c := &identities[i]; {
		case request.SupportsCertificate(c) != nil:
		case c.Leaf == nil || !now.Before(c.Leaf.NotBefore) && now.Before(c.Leaf.NotAfter):
			return c
		default:
			outdated = c
		}
	}
	return cmp.Or(outdated, &identities[0])
}

// Expiry returns when the last of the client's certificates expires, or the zero time if there is none.
func (t *TLS) Expiry() (last time.Time) {
	if t.identities == nil {
		return last
	}
	for _, c := range t.identities.Now() {
		if c.Leaf != nil && c.Leaf.NotAfter.After(last) {
			last = c.Leaf.NotAfter
		}
	}
	return last
}
