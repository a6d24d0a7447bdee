package credential

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/internal/auth/credential/internal/keystore"
)

// OpenAuthorities reads CA certificates from a PEM file, or from a trust store that needs no password.
func OpenAuthorities(path string, report func(error)) (*File[*x509.CertPool], error) {
	return Open(report, refuseTruncated(func(contents ...[]byte) (*x509.CertPool, error) {
		return keystore.Authorities(contents[0], "")
	}), path)
}

// refuseTruncated wraps parse so that a reload fails on a half-written PEM file, whose first blocks would be
// valid by themselves. The first read accepts such a file, because there is no earlier value to fall back on.
func refuseTruncated[T any](parse func(...[]byte) (T, error)) func(...[]byte) (T, error) {
	reload := false // guarded by the mutex of the File
	return func(contents ...[]byte) (none T, _ error) {
		if reload && slices.ContainsFunc(contents, keystore.Truncated) {
			return none, errors.New("a PEM block is incomplete: write the whole file")
		}
		reload = true
		return parse(contents...)
	}
}

// OpenPair reads a PEM certificate chain and its private key.
func OpenPair(cert, key string, report func(error)) (*File[*tls.Certificate], error) {
	return Open(report, refuseTruncated(parsePair), cert, key)
}

func parsePair(contents ...[]byte) (*tls.Certificate, error) {
	if bytes.Contains(contents[1], []byte("ENCRYPTED")) {
		return nil, errors.New("the key is encrypted: store it without a passphrase, readable by this process only")
	}
	pair, err := tls.X509KeyPair(contents[0], contents[1])
	if err != nil {
		return nil, fmt.Errorf("certificate and key: %w", err)
	}
	return &pair, nil
}

// unspaced are the endings of the settings that are a token or a URL. Any other secret, such as a password or a signing key, may
// begin or end with a space.
var unspaced = []string{"token", "routing_key", "webhook", "store"}

// OpenSecret reads the file of a secret setting, such as http.token. It drops blank lines at the end, and all white space
// around a token or a URL.
func OpenSecret(setting, path string, report func(error)) (*File[string], error) {
	if slices.ContainsFunc(unspaced, func(ending string) bool { return strings.HasSuffix(setting, ending) }) {
		return Open(report, func(contents ...[]byte) (string, error) { return parseSecret(bytes.TrimSpace(contents[0])) }, path)
	}
	return Open(report, parseSecret, path)
}

func parseSecret(contents ...[]byte) (string, error) {
	text, rest, _ := bytes.Cut(contents[0], []byte("\n"))
	text = bytes.TrimRight(text, "\r")
	switch {
	case bytes.ContainsAny(text, "\r\x00"), len(bytes.TrimSpace(rest)) > 0:
		return "", errors.New("it has more than one line: the file must contain only the secret")
	case len(text) == 0:
		return "", errors.New("it is empty")
	}
	return string(text), nil
}
