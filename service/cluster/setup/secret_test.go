package setup

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
)

// secretKeys returns the settings of a section that are secrets.
func secretKeys(section reflect.Type, prefix string) (keys []string) {
	for field := range section.Fields() {
		key := prefix + field.Tag.Get("mapstructure")
		if field.Type == reflect.TypeFor[config.Secret]() {
			keys = append(keys, key)
		} else if field.Type.Kind() == reflect.Struct && field.IsExported() {
			keys = append(keys, secretKeys(field.Type, key+".")...)
		}
	}
	return keys
}

func TestSpacesAreTrimmedFromTokensAndURLsButNotFromPasswords(t *testing.T) {
	const trimmed, kept = "a", " a\t "
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(kept+"\r\n  \n"), 0o600))
	got := map[string]string{}
	for _, key := range secretKeys(reflect.TypeFor[config.Config](), "") {
		secret, err := Secret(key, "", file, zap.NewNop())
		require.NoError(t, err)
		got[key] = secret()
	}
	require.Equal(t, map[string]string{
		"http.token": trimmed, "http.read_token": trimmed, "schema_registry.token": trimmed,
		"dead_letters.store": trimmed, "dead_letters.alerts.webhook": trimmed, "dead_letters.alerts.routing_key": trimmed,

		"kafka.sasl.password": kept, "kafka.sasl.oauth.client_secret": kept, "schema_registry.password": kept,
		"kafka.tls.truststore_password": kept, "kafka.tls.keystore_password": kept, "kafka.tls.key_password": kept,
		"schema_registry.tls.truststore_password": kept, "schema_registry.tls.keystore_password": kept, "schema_registry.tls.key_password": kept,
		"dead_letters.alerts.secret": kept,
	}, got)
}
