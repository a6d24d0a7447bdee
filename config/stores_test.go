package config

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func storeFiles(t *testing.T) files {
	f, ca := newFiles(t), testkafka.NewAuthority(t)
	require.NoError(t, os.WriteFile("me.p12", ca.PKCS12(t, ca.Issue(t, "me"), "geheim"), 0o600))
	t.Setenv("KRB5_CONFIG", "none.conf")
	return f
}

func TestInvalidTLSKeyStoreOrKerberosSettingsAreRejected(t *testing.T) {
	f := storeFiles(t)
	tls := func(keys string) string { return "kafka: {tls: {enabled: true, " + keys + "}}" }
	gssapi := func(keys string) string { return "kafka: {sasl: {mechanism: gssapi, " + keys + "}}" }
	for _, tt := range []struct{ text, key, want string }{
		{"kafka: {tls: {key_password: geheim}}", "tls.key_password", "TLS is off"},
		{tls("keystore_file: me.p12, keystore_password: geheim2"), "tls.keystore_file", "read me.p12: the store's password is wrong or missing: check kafka.tls.keystore_password_file"},
		{tls("truststore_file: NOISE"), "tls.truststore_file", "it is not a PKCS#12 or JKS store"},
		{tls("truststore_file: CA, ca_file: CA"), "tls.ca_file", "remove one of the two keys"},
		{tls("keystore_file: me.p12, key_file: KEY"), "tls.key_file", "remove one of the two keys"},
		{tls("keystore_file: me.p12, keystore_password_file: /none"), "tls.keystore_password_file", "no such file"},
		{tls("truststore_password: geheim"), "tls.truststore_password", "set kafka.tls.truststore_file"},
		{tls("key_alias: me"), "tls.key_alias", "set kafka.tls.keystore_file"},
		{tls("key_password: geheim"), "tls.key_password", "set kafka.tls.key_file or keystore_file"},
		{"kafka: {sasl: {kerberos: {kdcs: a}}}", "sasl.kerberos.kdcs", "set kafka.sasl.mechanism to gssapi"},
		{gssapi("username: me@A"), "sasl.kerberos.keytab_file", "want the principal's keytab"},
		{gssapi("password: geheim"), "sasl.username", "want the name of a user"},
		{gssapi("username: me@A, password: geheim"), "sasl.kerberos.config_file", "or the KDCs in kafka.sasl.kerberos.kdcs: read none.conf: no such file"},
		{gssapi("username: me, password: geheim, kerberos: {kdcs: a}"), "sasl.username", "want a principal with its realm"},
		{gssapi("username: me@A, password: geheim, kerberos: {kdcs: 'a:b'}"), "sasl.kerberos.kdcs", "want host or host:port"},
		{gssapi("username: me@A, password: geheim, kerberos: {kdcs: a, config_file: b}"), "sasl.kerberos.config_file", "remove one of the two keys"},
		{gssapi("username: me@A, password: geheim, kerberos: {service_name: kafka/a}"), "sasl.kerberos.service_name", "want only the first part"},
		{gssapi("username: me@A, password: geheim, kerberos: {keytab_file: a}"), "sasl.password", "remove one of the two keys"},
		{gssapi("username: me@A, kerberos: {kdcs: a, keytab_file: PASSWORD}"), "sasl.kerberos.keytab_file", "it is not a keytab"},
	} {
		said := refused(t, f.fill(tt.text), nil)
		require.Len(t, said, 1, "%s: %v", tt.text, said)
		require.True(t, strings.HasPrefix(said[0], "kafka."+tt.key+" "), said[0])
		require.Contains(t, said[0], tt.want)
		require.NotContains(t, said[0], "geheim")
	}
}

func TestShownConfigHidesKeyStorePasswords(t *testing.T) {
	storeFiles(t)
	c := load(t, `kafka:
  tls: {enabled: true, truststore_file: me.p12, truststore_password: geheim, keystore_file: me.p12, keystore_password: geheim, key_password: geheim}
  sasl: {mechanism: gssapi, username: me@A, password: geheim, kerberos: {kdcs: "a, b:750, [::1]"}}`)
	require.Contains(t, c.Show(), "me.p12")
	require.NotContains(t, c.Show(), "geheim")
}
