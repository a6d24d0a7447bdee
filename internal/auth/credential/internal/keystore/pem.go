package keystore

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/youmark/pkcs8"
)

const pemBegin = "-----BEGIN "

// blocks returns the PEM blocks in data, and the text after the last one.
func blocks(data []byte) (all []*pem.Block, rest []byte) {
	for {
		block, rest := pem.Decode(data)
		if block == nil {
			return all, data
		}
		all = append(all, block)
		data = rest
	}
}

// Truncated reports whether a PEM file has at least one complete block and then ends in the middle of another.
func Truncated(data []byte) bool {
	all, rest := blocks(data)
	rest = bytes.TrimSpace(rest)
	return len(all) > 0 && len(rest) > 0 && (bytes.Contains(rest, []byte(pemBegin)) || strings.HasPrefix(pemBegin, string(rest)))
}

func decodePEM(data []byte) (s store, _ error) {
	all, _ := blocks(data)
	for _, block := range all {
		switch {
		case block.Type == "CERTIFICATE":
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return store{}, fmt.Errorf("certificate %d: %w", len(s.certificates)+1, err)
			}
			s.certificates = append(s.certificates, c)
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			s.keys = append(s.keys, key{decrypt: func(password string) (crypto.PrivateKey, error) { return pemKey(block, password) }})
		}
	}
	return s, nil
}

// Decrypt returns the first encrypted private key of a PEM file as an unencrypted PEM block. If the file
// has no encrypted key, it returns data unchanged.
func Decrypt(data []byte, password string) (_ []byte, err error) {
	defer survive(&err)
	all, _ := blocks(data)
	for _, block := range all {
		if block.Type != encryptedType && block.Headers["DEK-Info"] == "" {
			continue
		}
		private, err := pemKey(block, password)
		if err != nil {
			return nil, err
		}
		der, err := x509.MarshalPKCS8PrivateKey(private)
		if err != nil {
			return nil, fmt.Errorf("encode the decrypted key: %w", err)
		}
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
	}
	return data, nil
}

const encryptedType = "ENCRYPTED PRIVATE KEY"

func pemKey(block *pem.Block, password string) (crypto.PrivateKey, error) {
	switch {
	case block.Type == encryptedType && password == "":
		return nil, ErrKeyPassword
	case block.Type == encryptedType:
		// Try two libraries. Only pkcs8 supports scrypt and PBES2 with triple DES. Only pkcs12 supports
		// PBE-SHA1-3DES, which Java tools write.
		private, _, err := pkcs8.ParsePrivateKey(block.Bytes, []byte(password))
		switch {
		case err == nil:
			return private, nil
		case err.Error() == "pkcs8: incorrect password":
			return nil, ErrKeyPassword
		}
		return bagKey(safeBag{ID: oidShroudedKeyBag, Value: explicit(block.Bytes)}, password)
	case block.Headers["DEK-Info"] != "":
		der, err := x509.DecryptPEMBlock(block, []byte(password)) //nolint:staticcheck // openssl still writes this format, and a local file is no padding oracle.
		if err != nil && !errors.Is(err, x509.IncorrectPasswordError) {
			return nil, fmt.Errorf("%w: %s", err, reencrypt)
		}
		// Decryption can succeed by chance with a wrong password, so treat a result that does not parse as a wrong password.
		if private, err := plainKey(der); err == nil {
			return private, nil
		}
		return nil, ErrKeyPassword
	}
	return plainKey(block.Bytes)
}

const reencrypt = "encrypt the key again with openssl pkcs8 -topk8 -v2 aes-256-cbc"

func plainKey(der []byte) (crypto.PrivateKey, error) {
	if private, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return private, nil
	}
	if private, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return private, nil
	}
	if private, err := x509.ParseECPrivateKey(der); err == nil {
		return private, nil
	}
	return nil, errors.New("the private key cannot be parsed: use an RSA, EC or Ed25519 key")
}
