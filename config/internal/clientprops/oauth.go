package clientprops

import (
	"net/url"
	"strings"
)

const oauth = "kafka.sasl.oauth."

// oauth translates the OAuth settings of Apache Kafka's client, of Strimzi's (the options oauth.*) and of librdkafka.
func (t *translator) oauth(o options) {
	const fromFile = oauth + "token_file"
	for _, p := range []Property{t.take("sasl.oauthbearer.token.endpoint.url"), o.take("oauth.token.endpoint.uri")} {
		if u, err := url.Parse(p.value); err == nil && u.Scheme == "file" {
			t.setPath(fromFile, p.with(u.Path+u.Opaque), oauth+"token_url")
		} else {
			t.set(oauth+"token_url", p, fromFile)
		}
	}
	t.setPath(fromFile, o.take("oauth.access.token.location"), oauth+"token_url")
	t.extensions(o)
	t.accept("sasl.oauthbearer.method", "want oidc: unsecured tokens are not supported", "oidc")
	t.accept("sasl.oauthbearer.grant.type", "want client_credentials, or set "+fromFile, "client_credentials")

	// In Java, a property takes precedence over the JAAS option.
	either := func(p, option Property) Property {
		if p.value != "" {
			return p
		}
		return option
	}
	id := either(t.take("sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id"), o.take("clientId", "oauth.client.id"))
	secret := either(t.take("sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret"),
		o.take("clientSecret", "oauth.client.secret"))
	scope := either(t.take("sasl.oauthbearer.scope"), o.take("scope", "oauth.scope"))
	audience := o.take("oauth.audience")
	ca := either(t.take("https.ca.location"), o.take("ssl.truststore.location", "oauth.ssl.truststore.location"))
	// Accept and ignore these options. The trust store's type is detected from its content, and only PKCS#12
	// would need the password.
	o.take("ssl.truststore.type", "oauth.ssl.truststore.type", "ssl.truststore.password", "oauth.ssl.truststore.password", "ssl.protocol")
	if t.value(fromFile) != "" && t.owned(fromFile) == "" {
		return // The token is read from a file, so the settings for requesting one from an issuer are not needed.
	}
	t.set(oauth+"client_id", id, fromFile)
	t.set(oauth+"client_secret", secret, fromFile)
	t.set(oauth+"scope", scope, fromFile)
	t.set(oauth+"audience", audience, fromFile)
	if ca.value != systemCAs {
		t.setPath(oauth+"ca_file", ca, fromFile)
	}
}

func (t *translator) extensions(o options) {
	var pairs []string
	for _, option := range o.list {
		for _, prefix := range []string{"extension_", "oauth.sasl.extension."} {
			if name, ok := strings.CutPrefix(option.name, prefix); ok && !o.taken[option.name] {
				pairs = append(pairs, name+"="+o.take(option.name).value)
			}
		}
	}
	t.set(oauth+"extensions", o.from.with(strings.Join(pairs, ",")))
	t.set(oauth+"extensions", t.take("sasl.oauthbearer.extensions"))
}
