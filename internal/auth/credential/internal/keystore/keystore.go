// Package keystore decodes key stores and trust stores: PKCS#12, JKS and PEM. It finds the type from the content.
// It has no state, and its errors contain no password and no key.
package keystore

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The errors for a wrong or missing password. They name no configuration key; the caller adds that.
var (
	ErrStorePassword = errors.New("the store's password is wrong or missing")
	ErrKeyPassword   = errors.New("the key is encrypted, and its password is wrong or missing")
)

// ErrAlias means that no private key has the requested alias.
var ErrAlias = errors.New("there is no private key with the alias")

var errDamaged = errors.New("it is incomplete or damaged: copy or export it again")

// store is a decoded key store or trust store, in any of the formats.
type store struct {
	certificates []*x509.Certificate
	keys         []key
}

// key is a private key that is not decrypted yet, because each key may have its own password.
type key struct {
	alias   string
	decrypt func(password string) (crypto.PrivateKey, error)
}

func decode(data []byte, password string) (store, error) {
	switch {
	case bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return decodeJKS(data, password)
	case bytes.HasPrefix(data, []byte{0xce, 0xce, 0xce, 0xce}):
		return store{}, errors.New("it is a JCEKS store: convert it with keytool -importkeystore -deststoretype PKCS12")
	case isPKCS12(data):
		return decodePKCS12(data, password)
	case bytes.Contains(data, []byte(pemBegin)):
		return decodePEM(data)
	}
	return store{}, errors.New("there is no PEM certificate in it, and it is not a PKCS#12 or JKS store: check the path")
}

// survive, when deferred, turns a panic into errDamaged. The key store libraries panic on some damaged
// files, such as one with a short IV.
func survive(err *error) {
	if recover() != nil {
		*err = errDamaged
	}
}

// Authorities returns all certificates of a trust store.
func Authorities(data []byte, password string) (_ *x509.CertPool, err error) {
	defer survive(&err)
	s, err := decode(data, password)
	if err != nil {
		return nil, err
	}
	if len(s.certificates) == 0 {
		return nil, errors.New("there is no PEM certificate in it, and no other: add the CA's certificate")
	}
	pool := x509.NewCertPool()
	for _, c := range s.certificates {
		pool.AddCert(c)
	}
	return pool, nil
}

// Identities returns the private keys of a key store with their certificate chains, in the order of their aliases.
// If alias is set, it returns only that key. Otherwise it skips unusable keys, and fails only if no key is usable.
func Identities(data []byte, password, keyPassword, alias string) (identities []tls.Certificate, err error) {
	defer survive(&err)
	s, err := decode(data, password)
	if err != nil {
		return nil, err
	}
	if len(s.keys) == 0 {
		return nil, errors.New("there is no private key in it: check that it is the key store, not the trust store")
	}
	slices.SortStableFunc(s.keys, func(a, b key) int { return cmp.Compare(a.alias, b.alias) })
	var aliases []string
	var failure error
	for _, k := range s.keys {
		aliases = append(aliases, k.alias)
		// keytool stores aliases in lower case, whatever was typed.
		if alias != "" && !strings.EqualFold(alias, k.alias) {
			continue
		}
		if identity, err := s.identity(k, cmp.Or(keyPassword, password)); err == nil {
			identities = append(identities, identity)
		} else if failure == nil {
			failure = err
		}
	}
	switch {
	case len(identities) > 0:
		return identities, nil
	case failure != nil:
		return nil, failure
	}
	return nil, fmt.Errorf("%w %q, only %q", ErrAlias, alias, aliases)
}

// identity decrypts a private key and builds its certificate chain. It searches the whole store, because
// PKCS#12 and PEM files may list certificates in any order.
func (s store) identity(k key, password string) (tls.Certificate, error) {
	private, err := k.decrypt(password)
	if err != nil {
		return tls.Certificate{}, err
	}
	signer, ok := private.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, errors.New("the key cannot sign: use an RSA, EC or Ed25519 key")
	}
	leaf := s.newest(func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(signer.Public())
	})
	if leaf == nil {
		return tls.Certificate{}, errors.New("no certificate in it belongs to the private key: add the key's certificate")
	}
	identity := tls.Certificate{PrivateKey: private, Leaf: leaf}
	for c := leaf; c != nil; {
		identity.Certificate = append(identity.Certificate, c.Raw)
		c = s.issuer(c, identity.Certificate)
	}
	return identity, nil
}

// issuer returns the store's certificate that signed c. It returns nil if there is none, or if that
// certificate is already in chain.
func (s store) issuer(c *x509.Certificate, chain [][]byte) *x509.Certificate {
	return s.newest(func(parent *x509.Certificate) bool {
		return bytes.Equal(parent.RawSubject, c.RawIssuer) &&
			parent.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil &&
			!slices.ContainsFunc(chain, func(raw []byte) bool { return bytes.Equal(raw, parent.Raw) })
	})
}

// newest returns the matching certificate that expires last, or nil. Several may match, because a store may
// keep the old certificate after a renewal.
func (s store) newest(matches func(*x509.Certificate) bool) (found *x509.Certificate) {
	for _, c := range s.certificates {
		if matches(c) && (found == nil || c.NotAfter.After(found.NotAfter)) {
			found = c
		}
	}
	return found
}
