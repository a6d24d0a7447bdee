package keystore

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"
)

func decodeJKS(data []byte, password string) (store, error) {
	file := jks.New(jks.WithOrderedAliases(), jks.WithCaseExactAliases())
	encoded, err := latin1(password)
	if err != nil {
		return store{}, err
	}
	// A JKS store's password only protects the digest at the end of the file. Like Java, ignore the digest if
	// no password is given.
	switch err := file.Load(bytes.NewReader(data), encoded); {
	case err != nil && !wrongDigest(err):
		return store{}, errDamaged
	case err != nil && password != "":
		return store{}, ErrStorePassword
	}
	var s store
	for _, alias := range file.Aliases() {
		chain, err := file.GetPrivateKeyEntryCertificateChain(alias)
		if err == nil {
			s.keys = append(s.keys, key{alias, func(password string) (crypto.PrivateKey, error) { return jksKey(file, alias, password) }})
		} else if trusted, err := file.GetTrustedCertificateEntry(alias); err == nil {
			chain = []jks.Certificate{trusted.Certificate}
		}
		for _, c := range chain {
			// Skip a certificate that Go cannot parse, instead of rejecting the store: Java's cacerts file has such old CAs.
			if parsed, err := x509.ParseCertificate(c.Content); err == nil {
				s.certificates = append(s.certificates, parsed)
			}
		}
	}
	return s, nil
}

func jksKey(file jks.KeyStore, alias, password string) (crypto.PrivateKey, error) {
	encoded, err := latin1(password)
	if err != nil {
		return nil, err
	}
	entry, err := file.GetPrivateKeyEntry(alias, encoded)
	if err != nil {
		return nil, ErrKeyPassword
	}
	private, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("the key %q cannot be used (%w): use an RSA, EC or Ed25519 key", alias, err)
	}
	return private, nil
}

// wrongDigest reports whether err means that a JKS file was read in full but its digest did not match. It
// compares the text, because the JKS library has no error value for this case.
func wrongDigest(err error) bool { return err.Error() == "got invalid digest" }

// latin1 encodes a JKS password with one byte for each character, because the JKS library turns each byte into one Java char.
func latin1(password string) ([]byte, error) {
	encoded, err := charmap.ISO8859_1.NewEncoder().Bytes([]byte(password))
	if err != nil {
		return nil, errors.New("a JKS password with characters outside Latin-1 is not supported: change it with keytool")
	}
	return encoded, nil
}
