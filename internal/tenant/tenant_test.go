package tenant_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/tenant"
)

func TestIDsAreTheirOwnNames(t *testing.T) {
	for _, id := range []string{"acme", "Acme", "8d1f2c9e-7b1a-4c55-9d0e-0a1b2c3d4e5f", "shop.example.com", "a+b@example.com", "eu/acme", "Müller & Söhne", "東京", ""} {
		require.Equal(t, id, tenant.Name([]byte(id)))
	}
}

func TestNoNameLooksLikeAPattern(t *testing.T) {
	require.Regexp(t, "^a~[0-9a-f]{64}$", tenant.Name([]byte("a*b")))
}

func TestFirstSlashEndsTheTopic(t *testing.T) {
	topic, name, ok := tenant.Split(tenant.Join("hooks", "eu/acme"))
	require.Equal(t, []any{"hooks", "eu/acme", true}, []any{topic, name, ok})
	_, _, ok = tenant.Split(tenant.Join("hooks", ""))
	require.False(t, ok)
}

func FuzzValuesNeverShareAName(f *testing.F) {
	long := strings.Repeat("é", 500)
	f.Add([]byte(long+"a"), []byte(long+"b"))
	f.Add([]byte("acme\x00"), []byte("acme\x01"))
	f.Add([]byte("\xff"), []byte("\xfe"))
	f.Add([]byte("acme\n"), []byte("acme"))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		name := tenant.Name(a)
		require.True(t, tenant.IsName([]byte(name)), "%q", name)
		if !bytes.Equal(a, b) && name != string(b) && tenant.Name(b) != string(a) {
			require.NotEqual(t, name, tenant.Name(b))
		}
	})
}
