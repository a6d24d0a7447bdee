package clientprops

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// name describes a Kafka client property that this package translates.
type name struct {
	format string // Java or Librdkafka if only that client has the property; otherwise empty
	key    string // the scheduler's configuration key or section that replaces the property
}

var known = map[string]name{
	"bootstrap.servers":    {"", "kafka.brokers"},
	"metadata.broker.list": {Librdkafka, "kafka.brokers"},
	"security.protocol":    {"", "kafka.tls.enabled and kafka.sasl.mechanism"},

	"ssl.truststore.location":               {Java, "kafka.tls.truststore_file"},
	"ssl.truststore.password":               {Java, "kafka.tls.truststore_password"},
	"ssl.truststore.type":                   {Java, "kafka.tls.truststore_file"},
	"ssl.truststore.certificates":           {Java, "kafka.tls.ca_file"},
	"ssl.keystore.location":                 {"", "kafka.tls.keystore_file"},
	"ssl.keystore.password":                 {"", "kafka.tls.keystore_password"},
	"ssl.keystore.type":                     {Java, "kafka.tls.keystore_file"},
	"ssl.keystore.certificate.chain":        {Java, "kafka.tls.cert_file"},
	"ssl.keystore.key":                      {Java, "kafka.tls.key_file"},
	"ssl.key.password":                      {"", "kafka.tls.key_password"},
	"ssl.ca.location":                       {Librdkafka, "kafka.tls.ca_file"},
	"ssl.ca.pem":                            {Librdkafka, "kafka.tls.ca_file"},
	"ssl.certificate.location":              {Librdkafka, "kafka.tls.cert_file"},
	"ssl.certificate.pem":                   {Librdkafka, "kafka.tls.cert_file"},
	"ssl.key.location":                      {Librdkafka, "kafka.tls.key_file"},
	"ssl.key.pem":                           {Librdkafka, "kafka.tls.key_file"},
	"ssl.endpoint.identification.algorithm": {"", "kafka.tls.server_name"},
	"enable.ssl.certificate.verification":   {Librdkafka, "kafka.tls.ca_file"},
	"ssl.protocol":                          {Java, "kafka.tls.enabled"},
	"ssl.enabled.protocols":                 {Java, "kafka.tls.enabled"},

	"sasl.mechanism":                     {"", "kafka.sasl.mechanism"},
	"sasl.mechanisms":                    {Librdkafka, "kafka.sasl.mechanism"},
	"sasl.username":                      {Librdkafka, "kafka.sasl.username"},
	"sasl.password":                      {Librdkafka, "kafka.sasl.password"},
	"sasl.jaas.config":                   {Java, "kafka.sasl.username and kafka.sasl.password_file"},
	"sasl.login.callback.handler.class":  {Java, "kafka.sasl.mechanism"},
	"sasl.client.callback.handler.class": {Java, "kafka.sasl.mechanism"},

	"sasl.kerberos.service.name": {"", "kafka.sasl.kerberos.service_name"},
	"sasl.kerberos.principal":    {Librdkafka, "kafka.sasl.username"},
	"sasl.kerberos.keytab":       {Librdkafka, "kafka.sasl.kerberos.keytab_file"},

	"sasl.oauthbearer.token.endpoint.url":               {"", "kafka.sasl.oauth.token_url"},
	"sasl.oauthbearer.scope":                            {"", "kafka.sasl.oauth.scope"},
	"sasl.oauthbearer.client.credentials.client.id":     {"", "kafka.sasl.oauth.client_id"},
	"sasl.oauthbearer.client.credentials.client.secret": {"", "kafka.sasl.oauth.client_secret"},
	"sasl.oauthbearer.client.id":                        {Librdkafka, "kafka.sasl.oauth.client_id"},
	"sasl.oauthbearer.client.secret":                    {Librdkafka, "kafka.sasl.oauth.client_secret"},
	"sasl.oauthbearer.extensions":                       {Librdkafka, "kafka.sasl.oauth.extensions"},
	"sasl.oauthbearer.method":                           {Librdkafka, "kafka.sasl.oauth"},
	"sasl.oauthbearer.grant.type":                       {Librdkafka, "kafka.sasl.oauth"},
	"https.ca.location":                                 {Librdkafka, "kafka.sasl.oauth.ca_file"},
}

var (
	// tuning matches the security properties that are safe to ignore: they change neither who is trusted nor
	// how the client logs in.
	tuning = regexp.MustCompile(`^(sasl\.login\.(refresh|retry|connect|read)\.|sasl\.kerberos\.(kinit\.cmd|ticket\.renew\.|min\.time\.)` +
		`|sasl\.oauthbearer\.(header\.urlencode|(scope|sub)\.claim\.name|jwks\.|expected\.|clock\.skew\.)` +
		`|ssl\.((key|trust)manager\.algorithm|secure\.random\.implementation|client\.auth|ca\.certificate\.stores)$)`)
	// printable matches names that are safe to print in a message. Other text might be part of a secret that
	// was split across lines.
	printable  = regexp.MustCompile(`^([a-z][a-z0-9_-]{0,30}(\.[a-z0-9_-]{1,30}){1,9}|acks|retries|debug|partitioner|log_level)$`)
	separators = regexp.MustCompile(`[^a-z0-9]+`)
	assignment = regexp.MustCompile(`^[\s\x{feff}]*([a-z.]+)\s*=`)

	// longestFirst lists the known property names by falling length, so that the first match is the most specific.
	longestFirst = slices.SortedFunc(maps.Keys(known), func(a, b string) int {
		if len(a) != len(b) {
			return len(b) - len(a)
		}
		return strings.Compare(a, b)
	})
)

// dotted normalises the spelling of a property name: SASL_JAAS_CONFIG becomes .sasl.jaas.config. with a dot at each end.
func dotted(s string) string { return separators.ReplaceAllString("."+strings.ToLower(s)+".", ".") }

// Resembles returns the Kafka client property that text ends with, in any spelling such as
// KAFKA_SASL_JAAS_CONFIG or spring.kafka.bootstrap-servers. It also returns the scheduler's configuration
// key for that property. Both are empty if none matches.
func Resembles(text string) (property, key string) {
	text = dotted(text)
	for _, n := range longestFirst {
		if strings.HasSuffix(text, "."+n+".") {
			return n, known[n].key
		}
	}
	return "", ""
}

// FirstLine returns the number of the first line that sets a known property with =, or 0.
func FirstLine(text string) int {
	for i, line := range lineEnd.Split(text, -1) {
		if m := assignment.FindStringSubmatch(line); m != nil && known[m[1]].key != "" {
			return i + 1
		}
	}
	return 0
}
