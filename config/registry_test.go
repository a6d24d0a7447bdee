package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func loadRegistry(t *testing.T, section string) (*Config, error) {
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte("schema_registry: {"+section+"}"), 0o600))
	return Load(file, nil)
}

func TestRegistrySecretsAreHidden(t *testing.T) {
	for _, secret := range []string{"username: me, password: hunter2", "token: hunter2"} {
		c, err := loadRegistry(t, `url: "https://a:8081, http://b:8081", `+secret)
		require.NoError(t, err)
		require.Equal(t, []string{"https://a:8081", "http://b:8081"}, c.SchemaRegistry.URLs())
		require.NotContains(t, c.Show(), "hunter2")
		require.Contains(t, c.Warnings(), "schema_registry.url is not https: the credentials can be read on the network")
	}
}

func TestInvalidSchemaRegistrySettingsAreRejected(t *testing.T) {
	for section, want := range map[string]string{
		`url: "https://me:hunter2@a"`:         "without credentials",
		`url: "a:8081"`:                       "want an http or https URL",
		`token: hunter2`:                      "there is no registry",
		`url: "https://a", password: hunter2`: "want schema_registry.username too",
		`url: "https://a", username: me`:      "want a file with the password",

		`url: "https://a", username: me, password: x, token: hunter2`: "not both",
		`url: "http://a", tls: {server_name: a}`:                      "TLS is off",
		`url: "http://a", tls: {enabled: true}`:                       "want https",
		`url: "https://a", tls: {truststore_file: missing.jks}`:       "schema_registry.tls.truststore_file",
	} {
		_, err := loadRegistry(t, section)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}
