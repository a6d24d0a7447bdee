package credential

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/auth/credential/internal/keystore"
	"delay-scheduler/internal/testing/testkafka"
)

func given(password string) Password { return Password{Value: func() string { return password }} }

func keys(file, password, keyPassword, alias string) TLSFiles {
	return TLSFiles{Stores: Stores{KeystoreFile: file, KeystorePassword: given(password), KeyPassword: given(keyPassword), KeyAlias: alias}}
}

func trust(file, password string) TLSFiles {
	return TLSFiles{Stores: Stores{TruststoreFile: file, TruststorePassword: given(password)}}
}

func pemKey(file, password string) TLSFiles {
	return TLSFiles{CertFile: "me.pem", KeyFile: file, Stores: Stores{KeyPassword: given(password)}}
}

// offered returns the certificate that the client sends to a server that asks for the given CAs.
func offered(t *testing.T, client *TLS, authorities ...[]byte) *tls.Certificate {
	t.Helper()
	c, err := client.Config("localhost").GetClientCertificate(&tls.CertificateRequestInfo{
		AcceptableCAs: authorities, Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, tls.PSSWithSHA256},
	})
	require.NoError(t, err)
	return c
}

// workspace changes to a directory with ca.pem, and with me.pem and me.key from that CA.
func workspace(t *testing.T) (*testkafka.Authority, *x509.Certificate) {
	t.Chdir(t.TempDir())
	ca := testkafka.NewAuthority(t)
	me := ca.Issue(t, "me")
	me.Write(t, "me.pem", "me.key")
	write(t, "ca.pem", string(ca.PEM()))
	write(t, "me.p12", string(ca.PKCS12(t, me, "geheim")))
	pair, err := tls.X509KeyPair(me.Cert, me.Key)
	require.NoError(t, err)
	return ca, pair.Leaf
}

// storeCase has the client's name, "trusted" for a trust store that verifies me.pem, or part of an error.
type storeCase struct {
	files TLSFiles
	want  string
}

func checkStores(t *testing.T, me *x509.Certificate, cases []storeCase) {
	t.Helper()
	for i, tt := range cases {
		client, err := OpenTLS("tls", tt.files, nil)
		if strings.Contains(tt.want, " ") {
			require.ErrorContains(t, err, tt.want, "case %d", i)
			require.NotContains(t, err.Error(), "geheim")
			continue
		}
		require.NoError(t, err, "case %d", i)
		if tt.want == "trusted" {
			_, err := me.Verify(x509.VerifyOptions{Roots: client.Config("").RootCAs})
			require.NoError(t, err, "case %d", i)
		} else {
			require.Equal(t, tt.want, offered(t, client).Leaf.Subject.CommonName, "case %d", i)
		}
	}
}

const (
	wrongKey   = "its password is wrong or missing: check tls.key_password_file or key_password"
	wrongStore = "the store's password is wrong or missing: check tls.keystore_password_file"
	wrongTrust = "the store's password is wrong or missing: check tls.truststore_password_file"
)

func TestPrivateKeysAndPKCS12FilesFromOpenSSLAreLoaded(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("there is no openssl on this machine")
	}
	_, me := workspace(t)
	const export, encrypt = "pkcs12 -export -in me.pem -inkey me.key -certfile ca.pem ", "pkcs8 -topk8 -in me.key -passout pass:geheim "
	for _, args := range []string{
		export + "-name Me -passout pass:geheim -out new.p12",
		export + "-keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1 -passout pass:geheim -out old.p12",
		export + "-passout pass: -out empty.p12",
		export + "-keypbe NONE -certpbe NONE -nomac -passout pass: -out open.p12",
		"pkcs12 -export -nokeys -in ca.pem -passout pass:geheim -out trust.p12",
		encrypt + "-out aes.key", encrypt + "-v2 des3 -out des.key", encrypt + "-v1 PBE-SHA1-3DES -out java.key",
		encrypt + "-v2 aes-256-cbc -v2prf hmacWithSHA512 -out sha512.key", encrypt + "-v2 camellia128 -out odd.key",
		"ec -in me.key -aes256 -passout pass:geheim -out traditional.key",
		"pkcs12 -in new.p12 -passin pass:geheim -passout pass:geheim -out both.pem",
	} {
		out, err := exec.CommandContext(t.Context(), "openssl", strings.Fields(args)...).CombinedOutput()
		require.NoError(t, err, "%s: %s", args, out)
	}
	cases := []storeCase{
		{keys("new.p12", "geheim", "", "me"), "me"},
		{keys("old.p12", "geheim", "", ""), "me"},
		{keys("empty.p12", "", "", ""), "me"},
		{keys("open.p12", "", "", ""), "me"},
		{keys("open.p12", "geheim", "", ""), "me"},
		{keys("both.pem", "", "geheim", ""), "me"},
		{trust("trust.p12", "geheim"), "trusted"},
		{trust("new.p12", "geheim"), "trusted"},
		{trust("ca.pem", ""), "trusted"},
		{keys("new.p12", "geheim2", "", ""), "tls.keystore_file: read new.p12: " + wrongStore},
		{keys("new.p12", "", "", ""), wrongStore},
		{keys("new.p12", "geheim", "geheim2", ""), wrongKey},
		{keys("trust.p12", "geheim", "", ""), "there is no private key in it"},
		{keys("me.key", "", "", ""), "no certificate in it belongs to the private key"},
		{trust("trust.p12", ""), wrongTrust},
		{TLSFiles{CAFile: "trust.p12"}, "name a store with a password in tls.truststore_file"},
		{pemKey("odd.key", "geheim"), "is not supported: encrypt the key again"},
	}
	for _, key := range []string{"aes.key", "des.key", "java.key", "sha512.key", "traditional.key", "both.pem"} {
		cases = append(cases, storeCase{pemKey(key, "geheim"), "me"}, storeCase{pemKey(key, "geheim2"), wrongKey}, storeCase{pemKey(key, ""), "read " + key + ": the key is encrypted"})
	}
	checkStores(t, me, cases)
}

func TestKeytoolStoresAreLoaded(t *testing.T) {
	_, me := workspace(t)
	for _, args := range []string{
		"-genkeypair -keystore me.p12 -storepass geheim -alias 0-Own -keyalg RSA -dname CN=own",
		"-importcert -keystore me.p12 -storepass geheim -alias caroot -file ca.pem",
		"-importkeystore -srckeystore me.p12 -srcstorepass geheim -destkeystore me.jks -deststoretype JKS -deststorepass geheim",
		"-keypasswd -keystore me.jks -storepass geheim -alias 1 -new geheim-key",
		"-importcert -keystore trust.p12 -storepass geheim -alias caroot -file ca.pem",
		"-importcert -keystore open.p12 -storepass geheim -file ca.pem -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE -J-Dkeystore.pkcs12.macAlgorithm=NONE",
	} {
		testkafka.Keytool(t, ".", strings.Fields(args)...)
	}
	checkStores(t, me, []storeCase{
		{keys("me.p12", "geheim", "", "0-OWN"), "own"},
		{keys("me.p12", "geheim", "", "caroot"), `there is no private key with the alias "caroot"`},
		{keys("me.jks", "geheim", "", "0-own"), "own"},
		{keys("me.jks", "geheim", "geheim-key", "1"), "me"},
		{keys("me.jks", "geheim", "geheim-key", ""), "me"},
		{keys("me.jks", "geheim", "", "1"), wrongKey},
		{keys("me.jks", "geheim", "", "2"), `only ["0-own" "1"]: check tls.key_alias`},
		{keys("me.jks", "geheim2", "", ""), wrongStore},
		{trust("me.jks", "geheim"), "trusted"},
		{trust("me.jks", ""), "trusted"},
		{trust("me.jks", "geheim2"), wrongTrust},
		{trust("me.p12", "geheim"), "trusted"},
		{trust("trust.p12", "geheim"), "trusted"},
		{trust("open.p12", ""), "trusted"},
		{trust("open.p12", "changeit"), "trusted"},
	})

	// Without an alias, the server's CAs decide.
	client, err := OpenTLS("tls", keys("me.p12", "geheim", "", ""), nil)
	require.NoError(t, err)
	issued := offered(t, client, me.RawIssuer)
	require.Equal(t, me.Raw, issued.Leaf.Raw)
	require.Len(t, issued.Certificate, 2, "the chain has the CA, and no certificate of the other key")
	own, err := OpenTLS("tls", keys("me.p12", "geheim", "", "0-own"), nil)
	require.NoError(t, err)
	require.Equal(t, "own", offered(t, client, offered(t, own).Leaf.RawIssuer).Leaf.Subject.CommonName)

	for _, name := range []string{"me.jks", "me.p12"} {
		whole, err := os.ReadFile(name)
		require.NoError(t, err)
		for n := range len(whole) {
			_, err := keystore.Authorities(whole[:n], "")
			require.Error(t, err, "%d bytes of %s", n, name)
		}
	}
}

func TestKeystoreAndItsPasswordRotateInEitherOrder(t *testing.T) {
	ca, _ := workspace(t)
	var reports []error
	client, err := OpenTLS("tls", TLSFiles{Stores: Stores{KeystoreFile: "me.p12", KeystorePassword: Password{File: write(t, "password", "geheim\n")}}},
		func(key string, err error) {
			require.Equal(t, "tls.keystore_file", key)
			reports = append(reports, err)
		})
	require.NoError(t, err)
	second, third := string(ca.PKCS12(t, ca.Issue(t, "second"), "zwei")), string(ca.PKCS12(t, ca.Issue(t, "third"), "drei"))
	for i, step := range []struct{ file, content, name, report string }{
		{"me.p12", second[:500], "me", "read me.p12: it is incomplete"},
		{"me.p12", second, "me", wrongStore},
		{"password", "", "me", "its password file password: it is empty"},
		{"password", "zwei", "second", ""},
		{"password", "drei", "second", wrongStore},
		{"me.p12", third, "third", ""},
	} {
		write(t, step.file, step.content)
		for range 2 {
			require.Equal(t, step.name, offered(t, client).Leaf.Subject.CommonName)
		}
		require.Len(t, reports, i+1)
		if step.report == "" {
			require.NoError(t, reports[i])
		} else {
			require.ErrorContains(t, reports[i], step.report)
		}
	}
}

func TestHalfWrittenCABundleKeepsPreviousCAs(t *testing.T) {
	ca, me := workspace(t)
	bundle := string(testkafka.NewAuthority(t).PEM()) + string(ca.PEM())
	client, err := OpenTLS("tls", TLSFiles{CAFile: write(t, "ca.pem", bundle)}, nil)
	require.NoError(t, err)
	for _, missing := range []int{5, 100, len(ca.PEM()) - 3} {
		write(t, "ca.pem", bundle[:len(bundle)-missing])
		_, err := me.Verify(x509.VerifyOptions{Roots: client.Config("").RootCAs})
		require.NoError(t, err)
	}
}

func FuzzStore(f *testing.F) {
	ca := testkafka.NewAuthority(f)
	me := ca.Issue(f, "me")
	f.Add(ca.PKCS12(f, me, "geheim"))
	f.Add(append(me.Key, me.Cert...))
	f.Add([]byte("\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x01"))
	f.Fuzz(func(t *testing.T, data []byte) {
		path := write(t, filepath.Join(t.TempDir(), "store"), string(data))
		if client, err := OpenTLS("tls", keys(path, "geheim", "", ""), nil); err == nil {
			require.NotEmpty(t, offered(t, client).Certificate)
		} else {
			require.ErrorContains(t, err, "tls.keystore_file: read "+path)
		}
	})
}
