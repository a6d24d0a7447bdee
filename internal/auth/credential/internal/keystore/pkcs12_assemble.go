package keystore

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"sync"
)

var (
	oidCertBag    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidX509       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidPBKDF2     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidPBMAC1     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidHMACSHA256 = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// assemble builds a PKCS#12 file from the parts, for the pkcs12 library to read. The file has a MAC (RFC 9579) only
// because the library requires one when a password is given. It never leaves memory, so one PBKDF2 iteration is enough.
func assemble(password string, parts ...contentInfo) []byte {
	salt := make([]byte, 16)
	sha := pkix.AlgorithmIdentifier{Algorithm: oidHMACSHA256}
	mac := hmac.New(sha256.New, must(pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size)))
	mac.Write(must(asn1.Marshal(parts)))
	kdf := sequence(oidPBKDF2, sequence(salt, 1, sha256.Size, sha))
	digest := sequence(sequence(oidPBMAC1, sequence(kdf, sha)), mac.Sum(nil))
	return must(asn1.Marshal(pfx{Version: 3, AuthSafe: pack(parts), MAC: sequence(digest, salt)}))
}

// pack encodes content as an unencrypted part of a PKCS#12 file.
func pack(content any) contentInfo {
	return contentInfo{Type: oidData, Content: explicit(must(asn1.Marshal(must(asn1.Marshal(content)))))}
}

func sequence(fields ...any) asn1.RawValue {
	s := asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true}
	for _, field := range fields {
		s.Bytes = append(s.Bytes, must(asn1.Marshal(field))...)
	}
	return s
}

// explicit wraps DER in the tag [0].
func explicit(der []byte) asn1.RawValue {
	return asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: der}
}

// placeholders returns a dummy key and a dummy certificate. The pkcs12 library requires a file to have one
// of each, so they are added to a part that lacks them. They never leave this package.
var placeholders = sync.OnceValue(func() (p struct{ key, certificate safeBag }) {
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{}
	certificate := must(x509.CreateCertificate(rand.Reader, template, template, private.Public(), private))
	p.key = safeBag{ID: oidKeyBag, Value: explicit(must(x509.MarshalPKCS8PrivateKey(private)))}
	p.certificate = safeBag{ID: oidCertBag, Value: explicit(must(asn1.Marshal(sequence(oidX509, explicit(must(asn1.Marshal(certificate)))))))}
	return p
})

// must panics on an ASN.1 encoding error, which only a damaged file can cause. The package's exported
// functions turn the panic into an error.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
