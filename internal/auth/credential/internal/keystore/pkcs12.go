package keystore

import (
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"regexp"

	"software.sslmate.com/src/go-pkcs12"
)

// The pkcs12 library hides aliases, and decodes only a file with exactly one key or with nothing but
// certificates that keytool marked as trusted. Real stores have several keys as well as trusted certificates. So
// decodePKCS12 splits the file into its parts (RFC 7292), and gives each part to the library as a separate file.

var (
	oidData           = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidFriendlyName   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 20}
	oidKeyBag         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidShroudedKeyBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
)

type pfx struct {
	Version  int
	AuthSafe contentInfo
	MAC      asn1.RawValue `asn1:"optional"`
}

type contentInfo struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit"`
}

type safeBag struct {
	ID         asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []attribute   `asn1:"set,optional"`
}

type attribute struct {
	ID     asn1.ObjectIdentifier
	Values asn1.RawValue `asn1:"set"`
}

// pfxStart matches the start of a PKCS#12 file in hex: an ASN.1 sequence header, followed by the version number 3.
var pfxStart = regexp.MustCompile(`^30(..){1,5}020103`)

// isPKCS12 reports whether data begins like a PKCS#12 file.
func isPKCS12(data []byte) bool {
	return pfxStart.MatchString(fmt.Sprintf("%x", data[:min(len(data), 9)]))
}

func decodePKCS12(data []byte, password string) (store, error) {
	var file pfx
	var parts []contentInfo
	if _, err := asn1.Unmarshal(data, &file); err != nil || file.AuthSafe.unpack(&parts) != nil {
		return store{}, errors.New("it is incomplete, damaged or not in DER: copy it again, or convert it with keytool -importkeystore")
	}
	// This call only verifies the password against the file's MAC, which the library checks first. Like Java,
	// ignore the MAC if no password is given.
	if _, err := pkcs12.DecodeTrustStore(data, password); errors.Is(err, pkcs12.ErrIncorrectPassword) && password != "" {
		return store{}, ErrStorePassword
	}
	var s store
	for _, part := range parts {
		if part.Type.Equal(oidData) {
			var bags []safeBag
			if part.unpack(&bags) != nil {
				return store{}, errDamaged
			}
			part = pack(s.takeKeys(bags))
		}
		certificates, err := partCertificates(part, password)
		if err != nil {
			return store{}, err
		}
		s.certificates = append(s.certificates, certificates...)
	}
	return s, nil
}

// takeKeys adds the private keys among a PKCS#12 file's entries (bags) to the store, and returns the other entries.
func (s *store) takeKeys(bags []safeBag) (others []safeBag) {
	for _, bag := range bags {
		if !bag.ID.Equal(oidKeyBag) && !bag.ID.Equal(oidShroudedKeyBag) {
			others = append(others, bag)
			continue
		}
		k := key{decrypt: func(password string) (crypto.PrivateKey, error) { return bagKey(bag, password) }}
		for _, a := range bag.Attributes {
			if a.ID.Equal(oidFriendlyName) {
				_, _ = asn1.Unmarshal(a.Values.Bytes, &k.alias) // A key with an unreadable alias is still usable.
			}
		}
		s.keys = append(s.keys, k)
	}
	return others
}

// partCertificates returns the certificates in one part of a PKCS#12 file. The part must contain no private key.
func partCertificates(part contentInfo, password string) ([]*x509.Certificate, error) {
	p := placeholders()
	_, _, certificates, err := pkcs12.DecodeChain(assemble(password, pack([]safeBag{p.key, p.certificate}), part), password)
	if unsupported, ok := errors.AsType[pkcs12.NotImplementedError](err); ok {
		return nil, fmt.Errorf("%w: convert it with keytool -importkeystore", unsupported)
	}
	switch {
	case err != nil && (password == "" || errors.Is(err, pkcs12.ErrDecryption)):
		return nil, ErrStorePassword
	case err != nil:
		return nil, fmt.Errorf("a certificate in it cannot be read (%w): remove that one, or export the store again", err)
	}
	return certificates, nil
}

// unsupportedCipher matches the pkcs12 library's error for an unsupported algorithm. The text must be
// matched, because for private keys the library does not wrap that error.
var unsupportedCipher = regexp.MustCompile(`[a-z0-9 ]+ [0-9.]+ is not supported`)

func bagKey(bag safeBag, password string) (crypto.PrivateKey, error) {
	private, _, _, err := pkcs12.DecodeChain(assemble(password, pack([]safeBag{bag, placeholders().certificate})), password)
	switch {
	case err == nil:
		return private, nil
	case unsupportedCipher.MatchString(err.Error()):
		return nil, fmt.Errorf("the key's%s: %s", unsupportedCipher.FindString(err.Error()), reencrypt)
	}
	return nil, ErrKeyPassword
}

// unpack decodes the content of an unencrypted part of a PKCS#12 file.
func (c contentInfo) unpack(into any) error {
	var content []byte
	if _, err := asn1.Unmarshal(c.Content.Bytes, &content); err != nil {
		return err
	}
	_, err := asn1.Unmarshal(content, into)
	return err
}
