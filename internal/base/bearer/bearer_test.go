package bearer

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSASLExtensionsMustBeCommaSeparatedUniquePairs(t *testing.T) {
	for _, text := range []string{
		"logicalCluster=lkc-1,identityPoolId=pool-2",
		" logicalCluster = lkc-1 , identityPoolId=pool-2,",
		`extension_logicalCluster="lkc-1", extension_identityPoolId='pool-2'`,
	} {
		got, err := ParseExtensions(text)
		require.NoError(t, err, text)
		require.Equal(t, map[string]string{"logicalCluster": "lkc-1", "identityPoolId": "pool-2"}, got, text)
	}
	for _, text := range []string{"a", "a=", "=b", "a1=b", "a=b\x01c=d", "auth=x", "a=1,a=2", `a="1" b="2"`, "a=1 b=2", "a=1;b=2"} {
		_, err := ParseExtensions(text)
		require.Error(t, err, text)
	}
}

func jwt(claims string) string {
	return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
}

func TestTokenExpiryIsJWTExpClaimOrZeroIfUnreadable(t *testing.T) {
	require.Equal(t, time.Unix(1800000000, 0), Expiry(jwt(`{"exp":1800000000}`)))
	for _, token := range []string{"opaque", "a.!.c", jwt(`{}`), jwt(`{"exp":"soon"}`), jwt(`{"exp":1e300}`)} {
		require.Zero(t, Expiry(token), token)
	}
}

func TestQuotedTextHasSecretsRedactedBeforeItIsTruncated(t *testing.T) {
	require.Equal(t, `"a ***\n"`, Quote("a geheim\n", "", "geheim"))
	require.NotContains(t, Quote(strings.Repeat("x", 297)+"geheim and more", "geheim"), "geh")
}

func FuzzText(f *testing.F) {
	f.Add("logicalCluster=lkc-1,identityPoolId=pool-2")
	f.Add(jwt(`{"exp":1800000000}`))
	f.Fuzz(func(t *testing.T, text string) {
		extensions, _ := ParseExtensions(text)
		for name, value := range extensions {
			require.NotContains(t, name+value, "\x01", "it separates the fields of the SASL message")
		}
		expiry := Expiry(text)
		require.True(t, expiry.IsZero() || expiry.Unix() >= 0)
		require.NotContains(t, Quote(text), "\n")
	})
}
