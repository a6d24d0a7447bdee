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

// The library decodes a file with one key, or with nothing but certificates that keytool marked as trusted, and it hides
// aliases. Real stores have several keys beside trusted certificates. So decodePKCS12 takes the file's outer layers
// apart (RFC 7292), and the library decrypts and parses each part as a file of its own.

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

// pfxStart matches the hex digits of a sequence's header and the version 3.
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
	// The library checks the MAC before anything else. Like Java, skip that check without a password.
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

// takeKeys adds the private keys among the bags to the store, and returns the other bags.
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

// partCertificates returns the certificates in a part that has no key.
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

// unsupportedCipher matches the library's errors about an algorithm. It does not wrap the errors of key bags.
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

// unpack decodes the content of an unencrypted part.
func (c contentInfo) unpack(into any) error {
	var content []byte
	if _, err := asn1.Unmarshal(c.Content.Bytes, &content); err != nil {
		return err
	}
	_, err := asn1.Unmarshal(content, into)
	return err
}
