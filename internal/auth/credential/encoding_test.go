package credential

import (
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"delay-scheduler/internal/testing/testkafka"
)

func TestFilesAsWindowsSavesThemAreRead(t *testing.T) {
	first, second := testkafka.NewAuthority(t), testkafka.NewAuthority(t)
	me := first.Issue(t, "me")
	both := x509.NewCertPool()
	require.True(t, both.AppendCertsFromPEM(append(first.PEM(), second.PEM()...)))
	for name, e := range map[string]encoding.Encoding{
		"UTF-8":    unicode.UTF8BOM,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		t.Run(name, func(t *testing.T) {
			save := func(parts ...[]byte) string {
				var file string
				for _, part := range parts {
					text, err := e.NewEncoder().String(strings.ReplaceAll(string(part), "\n", "\r\n"))
					require.NoError(t, err)
					file += text
				}
				return write(t, filepath.Join(t.TempDir(), "file"), file)
			}
			t.Run("password", func(t *testing.T) {
				secret, err := OpenSecret("password", save([]byte("Schlüssel\n")), nil)
				require.NoError(t, err)
				require.Equal(t, "Schlüssel", secret.Now())
			})
			t.Run("bundle", func(t *testing.T) {
				for _, path := range []string{save(append(first.PEM(), second.PEM()...)), save(first.PEM(), second.PEM())} {
					bundle, err := OpenAuthorities(path, nil)
					require.NoError(t, err)
					require.True(t, both.Equal(bundle.Now()))
				}
			})
			t.Run("pair", func(t *testing.T) {
				pair, err := OpenPair(save(me.Cert, first.PEM()), save(me.Key), nil)
				require.NoError(t, err)
				require.Len(t, pair.Now().Certificate, 2)
			})
		})
	}
}

func TestSecretThatIsNotUTF8KeepsItsBytes(t *testing.T) {
	secret, err := OpenSecret("password", write(t, filepath.Join(t.TempDir(), "password"), "Schl\xfcssel"), nil)
	require.NoError(t, err)
	require.Equal(t, "Schl\xfcssel", secret.Now())
}
