package config

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config/internal/clientprops"
)

const (
	javaScram = "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n" +
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="u" password="Geheim";` + "\n"
	nativePlain = "security.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=u\n"
	javaOAuth   = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n" +
		"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
	javaKerberos = "security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required "
	javaStores   = "security.protocol=SSL\nssl.truststore.location=/t.jks\nssl.truststore.password=Geheim-t\nssl.truststore.type=jks\n" +
		"ssl.keystore.location=/k.p12\nssl.keystore.password=Geheim-s\nssl.key.password=Geheim-k\n"
)

// translated returns the keys that a properties file sets beside the YAML section kafka, as "key=value ...", without
// opening the files that they name.
func translated(t *testing.T, text, own string) string {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("client.properties", []byte(text), 0o600))
	doc, err := parseDocument("", []byte("kafka: {properties_file: client.properties, "+own+"}"))
	require.NoError(t, err)
	c, d := Default(), &decoder{given: map[string]bool{}}
	d.section(doc.values, valueOf(c), "")
	require.True(t, d.readProperties(c), "%v", d.problems)
	require.Empty(t, append(doc.problems, d.problems...))
	var set []string
	for _, key := range settable(configType, "") {
		if d.origins[key] != "" {
			set = append(set, key[strings.LastIndex(key, ".")+1:]+"="+d.own(c, key))
		}
	}
	return strings.Join(set, " ")
}

func loadProperties(t *testing.T, text string, overrides map[string]string) (*Config, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("client.properties", []byte(text), 0o600))
	return Load(writeFile(t, "kafka: {properties_file: client.properties}"), overrides)
}

func TestClientPropertiesBecomeConfigKeys(t *testing.T) {
	const scram, plain = "enabled=true mechanism=scram-sha-512 username=u password=", "enabled=true mechanism=plain username=u password="
	const oauth = "enabled=true mechanism=oauthbearer "
	t.Setenv("HOME", "/home")
	t.Setenv("AWS_REGION", "us-east-2")
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.Replace(javaScram, "Geheim", "ä€", 1))) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	for text, want := range map[string]string{
		"bootstrap.servers = a\\:1, b:2 ,\nssl.protocol=TLS\nsecurity.protocol=PLAINTEXT": "brokers=a:1,b:2 enabled=false",
		`bootstrap.servers=a\:1`:                                 "brokers=a:1",
		"metadata.broker.list=a b:2":                             "brokers=a:9092,b:2",
		"bootstrap.servers=INSIDE://a:1\nsecurity.protocol: SSL": "brokers=a:1 enabled=true",
		javaScram: scram + "Geheim",
		strings.NewReplacer(" username", " \\\r\n  username", "\n", " \r\n").Replace(javaScram): scram + "Geheim",
		strings.Replace(javaScram, "Geheim", `a\\"b\\\\c\u00e4${HOME}`, 1):                      scram + `a"b\cä${HOME}`,
		strings.Replace(javaScram, "Geheim", "\xe4", 1):                                         scram + "ä",
		"\ufeff" + strings.Replace(javaScram, "Geheim", "ä€", 1):                                scram + "ä€",
		string(wide):                          scram + "ä€",
		nativePlain + "sasl.password=${HOME}": plain + "${HOME}",
		"[default]\n" + nativePlain + "sasl.password = ä\\u#=\\\nacks=all": plain + `ä\u#=\`,
		javaStores: "enabled=true truststore_file=/t.jks truststore_password=Geheim-t keystore_file=/k.p12 keystore_password=Geheim-s key_password=Geheim-k",
		"security.protocol=ssl\nssl.ca.location=C:\\ca\nssl.certificate.location=c\nssl.key.location=k\nssl.key.password=p": `enabled=true ca_file=C:\ca cert_file=c key_file=k key_password=p`,
		"security.protocol=ssl\nssl.ca.location=probe\nssl.key.password=p\nssl.endpoint.identification.algorithm=HTTPS":     "enabled=true",
		javaOAuth + `clientId="i" clientSecret="s" scope="a" extension_logicalCluster="l" extension_identityPoolId="p";` +
			"\nsasl.oauthbearer.token.endpoint.url=https://i/t": oauth + "token_url=https://i/t client_id=i client_secret=s scope=a extensions=logicalCluster=l,identityPoolId=p",
		javaOAuth + `clientId="i";` + "\nsasl.oauthbearer.token.endpoint.url=file:///run/token": oauth + "token_file=/run/token",
		javaOAuth + `oauth.client.id="i" oauth.client.secret="s" oauth.token.endpoint.uri="https://i/t" oauth.audience="k" oauth.ssl.truststore.location="/ca";`: oauth +
			"token_url=https://i/t client_id=i client_secret=s audience=k ca_file=/ca",
		"security.protocol=sasl_ssl\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.method=OIDC\nsasl.oauthbearer.client.id=i\nsasl.oauthbearer.client.secret=s\n" +
			"sasl.oauthbearer.token.endpoint.url=https://i/t\nsasl.oauthbearer.extensions=a=b": oauth + "token_url=https://i/t client_id=i client_secret=s extensions=a=b",
		javaKerberos + `useKeyTab=true storeKey=true keyTab="/k" principal="u@R" serviceName=s;`:                                                   "enabled=false mechanism=gssapi username=u@R keytab_file=/k service_name=s",
		"security.protocol=sasl_ssl\nsasl.kerberos.keytab=/k\nsasl.kerberos.principal=u\nsasl.kerberos.service.name=s\nsasl.kerberos.kinit.cmd=no": "enabled=true mechanism=gssapi username=u keytab_file=/k service_name=s",
		"bootstrap.servers=b-1.a.c2.kafka.eu-west-1.amazonaws.com:9098\nsecurity.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\n" +
			"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required awsProfileName=\"p\" awsRoleArn=\"r\";\n" +
			"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler": "brokers=b-1.a.c2.kafka.eu-west-1.amazonaws.com:9098 enabled=true mechanism=aws-msk-iam region=eu-west-1 profile=p role_arn=r",
		javaOAuth + ";\nsasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler": "enabled=true mechanism=aws-msk-iam region=us-east-2",
	} {
		require.Equal(t, want, translated(t, text, ""), text)
	}
}

func TestConfigKeysOverrideClientProperties(t *testing.T) {
	const trust, identity = " truststore_file=/t.jks truststore_password=Geheim-t", " keystore_file=/k.p12 keystore_password=Geheim-s key_password=Geheim-k"
	const ambiguous = "security.protocol=SSL\nssl.keystore.location=k\nssl.keystore.password=a\\tb"
	for _, tt := range []struct{ text, own, want string }{
		{"bootstrap.servers=a:1", "brokers: [b:1]", ""},
		{javaScram, "sasl: {password_file: p, username: ''}", "enabled=true mechanism=scram-sha-512 username=u"},
		{javaScram, "sasl: {mechanism: plain}", "enabled=true username=u password=Geheim"},
		{javaScram, "sasl: {mechanism: oauthbearer}", "enabled=true"},
		{javaScram + "ssl.cipher.suites=x", "sasl: {mechanism: none}, tls: {enabled: false}", ""},
		{javaStores, "tls: {ca_file: c}", "enabled=true" + identity},
		{javaStores, "tls: {cert_file: c, key_file: k}", "enabled=true" + trust},
		{javaStores, "tls: {keystore_file: k, key_password_file: p}", "enabled=true" + trust + " keystore_password=Geheim-s"},
		{"security.protocol=SSL\nssl.endpoint.identification.algorithm=\nssl.ca.pem=x", "tls: {server_name: a, ca_file: c}", "enabled=true"},
		{javaKerberos + `useTicketCache=true principal="u";`, "sasl: {password: p}", "enabled=false mechanism=gssapi username=u"},
		{javaOAuth + "clientId=i extension_a=b;\nsasl.login.callback.handler.class=a.Own", "sasl: {oauth: {token_file: t}}", "enabled=true mechanism=oauthbearer extensions=a=b"},
		{ambiguous, "properties_format: java", "enabled=true keystore_file=k keystore_password=a\tb"},
		{ambiguous, "properties_format: librdkafka", `enabled=true keystore_file=k keystore_password=a\tb`},
	} {
		require.Equal(t, tt.want, translated(t, tt.text, tt.own), "%s\n%s", tt.text, tt.own)
	}
}

func TestIgnoredAndOverriddenPropertiesWarn(t *testing.T) {
	t.Setenv("SCHEDULER_KAFKA_SASL_USERNAME", "other")
	c, err := loadProperties(t, strings.Replace(javaScram, "Geheim", "Geheim-ä", 1)+
		"bootstrap.servers=a:1\nacks=all\nbasic.auth.user.info=a:Geheim\nGeheim==\ngeheim.piece\nsasl.login.refresh.buffer.seconds=1\nbootstrap.servers=b:1\n",
		map[string]string{"kafka.brokers": "c:1"})
	require.NoError(t, err)
	require.Equal(t, []string{
		"bootstrap.servers (client.properties:10): it replaces another value on line 4",
		`sasl.jaas.config (client.properties:3): it looks like UTF-8, but is read as ISO 8859-1, as Java's clients do: write other characters as \uXXXX`,
		"kafka.properties_file (client.properties): ignored: acks, basic.auth.user.info, line 7, line 8, sasl.login.refresh.buffer.seconds",
		"kafka.properties_file (client.properties): overridden: bootstrap.servers by kafka.brokers, sasl.jaas.config by kafka.sasl.username",
	}, c.LoadWarnings())
	require.Equal(t, []string{"c:1"}, c.Kafka.Brokers)
	require.Contains(t, c.Show(), "username: other\n    password: \"***\"")
	require.NotContains(t, c.Show(), "Geheim")
}

var refusedProperties = map[string]string{
	"":                                    "has no connection property",
	"kafka:\n  brokers: [a:1]":            "has no connection property",
	"\xfe\xed\xfe\xed\x00\x00Geheim":      "the file is not text",
	"ssl.truststore.password=\\uGeheim":   `line 1 has a \u without`,
	nativePlain + "Geheim":                "line 4 is not name=value",
	nativePlain:                           "kafka.sasl.password_file (client.properties:2, sasl.mechanisms): want a file with the password",
	"ssl.key.password=Geheim\\t":          "set kafka.properties_format",
	"bootstrap.servers=u:Geheim@a:1":      "(client.properties:1, bootstrap.servers): want host:port without a user",
	"security.protocol=TLS # Geheim":      "security.protocol (client.properties:1): want PLAINTEXT, SSL",
	`bootstrap.servers="a:1"`:             "without quotes",
	"sasl.password=Geheim":                "security.protocol is not set",
	"KAFKA_SASL_JAAS_CONFIG=Geheim":       "sasl.jaas.config (client.properties:1): want exactly this name",
	"export sasl.password=Geheim":         "sasl.password (client.properties:1): want exactly this name",
	"security.protocol=SASL_SSL":          "the mechanism is GSSAPI, which is also the default",
	javaKerberos + "useTicketCache=true;": "a ticket cache is not supported",

	"security.protocol=SSL\nssl.truststore.location=/missing":                                   `"/missing" (client.properties:2, ssl.truststore.location)`,
	"security.protocol=SSL\nssl.truststore.location=a\\\nssl.truststore.password=Geheim":        "its value contains another property",
	"bootstrap.servers=a:1,\\\nssl.key.password=Geheim":                                         "its value contains another property",
	javaScram + "ssl.endpoint.identification.algorithm=":                                        "host name verification cannot be turned off",
	javaScram + "enable.ssl.certificate.verification=false":                                     "verification cannot be turned off",
	javaScram + "ssl.keystore.type=PKCS11":                                                      "want PKCS12, JKS or PEM",
	javaScram + "ssl.enabled.protocols=TLSv1.3":                                                 "allow TLSv1.2",
	javaScram + "ssl.crl.location=Geheim":                                                       "ssl.crl.location (client.properties:4): this security setting is not supported",
	javaScram + "sasl.login.class=Geheim":                                                       "sasl.login.class (client.properties:4): this security setting is not supported",
	javaScram + "sasl.login.callback.handler.class=a.Own":                                       "cannot run this Java class",
	javaScram + "sasl.password=Geheim2":                                                         "it contradicts sasl.jaas.config on line 3",
	javaScram + "sasl.mechanism=Geheim":                                                         "want PLAIN, SCRAM-SHA-256",
	strings.Replace(javaScram, " password", "\n password", 1):                                   "it must end with a semicolon",
	strings.Replace(javaScram, ";", " tokenauth=true;", 1):                                      "option tokenauth is not supported",
	strings.Replace(javaScram, "Geheim", `a"Geheim="b`, 1):                                      "option 3 is not supported",
	strings.Replace(javaScram, "scram.Scram", "Geheim", 1):                                      "want the login module",
	strings.Replace(javaScram, "Geheim", "${file:/Geheim:p}", 1) + "config.providers=file":      "config.providers is not supported",
	javaOAuth + "unsecuredLoginStringClaim_sub=Geheim;":                                         "option unsecuredLoginStringClaim_sub is not supported",
	javaOAuth + ";\nsasl.oauthbearer.token.endpoint.url=https://u:Geheim@i/t":                   "want a URL without a user or password",
	javaScram + "ssl.keystore.key=-----BEGIN PRIVATE KEY----- Geheim -----END PRIVATE KEY-----": "save it as a file, and set kafka.tls.key_file",
}

func TestInvalidClientPropertiesAreRejected(t *testing.T) {
	for text, want := range refusedProperties {
		_, err := loadProperties(t, text, nil)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "Geheim", text)
	}
	_, err := Load("", map[string]string{propertiesKey: javaScram})
	require.EqualError(t, err, "kafka.properties_file (flag): want the path of a file, not its content")
}

func TestRelativePathIsAlsoLookedUpBesideClientPropertiesFile(t *testing.T) {
	dir := t.TempDir()
	token, file := filepath.Join(dir, "token"), filepath.Join(dir, "client.properties")
	require.NoError(t, os.WriteFile(token, []byte("abc"), 0o600))
	require.NoError(t, os.WriteFile(file, []byte(javaOAuth+"oauth.access.token.location=token;"), 0o600))
	t.Setenv("SCHEDULER_KAFKA_PROPERTIES_FILE", file)
	require.Equal(t, token, load(t, "").Kafka.SASL.OAuth.TokenFile)
	t.Chdir(dir)
	require.Equal(t, "token", load(t, "").Kafka.SASL.OAuth.TokenFile)
}

func TestKafkaClientPropertyInYAMLGetsHint(t *testing.T) {
	for _, text := range []string{
		javaScram, "\ufeff# given\r\n" + nativePlain + "sasl.password=Geheim: [", "kafka:\n  ssl.key.pem=Geheim",
		"sasl.jaas.config: Geheim", "kafka: {sasl.jaas.config: Geheim}", "kafka: {sasl: {jaas: {config: Geheim}}}",
		"kafka: {ssl: {truststore: {password: Geheim}}}", "kafka: {bootstrap_servers: a}", "kafka: {security: {protocol: SSL}}",
		"spring: {kafka: {bootstrap-servers: a}}", "kafka: {properties: {sasl.jaas.config: Geheim}}",
	} {
		got := strings.Join(refused(t, text, nil), "\n")
		require.Contains(t, got, propertiesKey, text)
		require.NotContains(t, got, "Geheim", text)
	}
	require.Equal(t, []string{"ssl.key.pem (flag): ssl.key.pem is a property of Kafka's clients: put it in a file that kafka.properties_file names, or set kafka.tls.key_file"},
		refused(t, "", map[string]string{"ssl.key.pem": "Geheim"}))
	require.Contains(t, unknownEnvironment([]string{"SCHEDULER_KAFKA_SASL_JAAS_CONFIG=Geheim"})[0], propertiesKey)
}

// FuzzProperties checks that any file gives an error, or settings of existing keys with the lines that they come from.
func FuzzProperties(f *testing.F) {
	for text := range refusedProperties {
		f.Add(text)
	}
	f.Add(javaStores)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := clientprops.Translate(clientprops.Input{Text: text, Own: func(string) string { return "" }})
		if err != nil {
			return
		}
		for _, s := range r.Settings {
			require.Contains(t, settable(configType, ""), s.Key)
			require.NotEmpty(t, s.Value)
			require.LessOrEqual(t, s.From.Line, 1+strings.Count(text, "\n")+strings.Count(text, "\r"))
		}
	})
}
