package clientprops

import (
	"slices"
	"strings"
)

const (
	tls = "kafka.tls."
	// systemCAs is librdkafka's value for the system's CA certificates.
	systemCAs = "probe"
)

func (t *translator) tls() {
	t.trust()
	t.identity()
	if p := t.take("ssl.endpoint.identification.algorithm"); p.Line > 0 && !strings.EqualFold(p.value, "https") {
		if t.owned(tls+"server_name") == "" {
			t.refuse(p, "host name verification cannot be turned off: remove the line, or set "+tls+"server_name to a name in the brokers' certificates. "+
				"A common name also needs "+tls+"allow_common_name")
		} else {
			t.Overridden = append(t.Overridden, p.Name+" by "+tls+"server_name")
		}
	}
	t.accept("enable.ssl.certificate.verification", "verification cannot be turned off: remove the line, and name the brokers' CA in ssl.ca.location", "true", "t", "1")
	const versions = "the scheduler uses TLSv1.2 or TLSv1.3, and cannot be limited to another set: allow TLSv1.2, or remove the line"
	t.accept("ssl.protocol", versions, "TLS", "SSL", "TLSv1.2", "TLSv1.3")
	if p := t.take("ssl.enabled.protocols"); p.value != "" && !strings.Contains(p.value, "TLSv1.2") {
		t.refuse(p, versions)
	}
	t.refuseUnknown("ssl.", "security.")
}

// accept checks a client property that the scheduler has no setting for. values lists the values that match what the scheduler
// always does. Any other value is an error, and the second argument is its message.
func (t *translator) accept(name, otherwise string, values ...string) {
	if p := t.take(name); p.value != "" && !slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, p.value) }) {
		t.refuse(p, otherwise)
	}
}

// trust converts the client properties for CA certificates to kafka.tls settings.
func (t *translator) trust() {
	const ca, store = tls + "ca_file", tls + "truststore_file"
	// Skip the values that mean the system's CAs, which Go uses by default: "probe", and the directory /etc/ssl/certs.
	if p := t.take("ssl.ca.location"); p.value != systemCAs && strings.TrimSuffix(p.value, "/") != "/etc/ssl/certs" {
		t.setPath(ca, p, store)
	}
	t.inline(t.take("ssl.truststore.certificates", "ssl.ca.pem"), ca, store)
	t.store("ssl.truststore", tls+"truststore", ca)
}

// identity converts the client properties for the client's certificate and key to kafka.tls settings.
func (t *translator) identity() {
	const cert, key, store = tls + "cert_file", tls + "key_file", tls + "keystore_file"
	// Note whether the properties file has a private key. If so, ssl.key.password still applies when
	// kafka.tls.key_file overrides the key's path.
	hasKey := t.left["ssl.key.location"].value != "" || t.left["ssl.key.pem"].value != "" || t.left["ssl.keystore.key"].value != ""
	t.setPath(cert, t.take("ssl.certificate.location"), store)
	t.setPath(key, t.take("ssl.key.location"), store)
	t.inline(t.take("ssl.keystore.certificate.chain", "ssl.certificate.pem"), cert, store)
	t.inline(t.take("ssl.keystore.key", "ssl.key.pem"), key, store)
	t.store("ssl.keystore", tls+"keystore", cert, key)
	if hasKey && t.value(key) != "" || !hasKey && t.value(store) != "" {
		t.set(tls+"key_password", t.take("ssl.key.password"))
	}
}

// store converts the properties for a key store or trust store (location, type and password) to kafka.tls settings. from and to
// are the prefixes of the properties and of the settings. rivals are the settings that can be used instead of the store.
func (t *translator) store(from, to string, rivals ...string) {
	t.setPath(to+"_file", t.take(from+".location"), rivals...)
	if t.value(to+"_file") != "" {
		t.set(to+"_password", t.take(from+".password"))
	}
	if t.owned(append(rivals, to+"_file")...) == "" {
		t.accept(from+".type", "want PKCS12, JKS or PEM: convert the store with keytool -importkeystore", "PKCS12", "JKS", "PEM")
	}
}

// inline reports an error for a property that contains PEM text instead of a file name. There is no error if the user has
// overridden the property in the configuration. key and rival are the two configuration keys that can override it.
func (t *translator) inline(p Property, key, rival string) {
	if p.value != "" && t.owned(key, rival) == "" {
		t.refuse(p, "PEM text in the file is not supported: save it as a file, and set "+key)
		return
	}
	t.set(key, p, rival)
}
