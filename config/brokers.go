package config

import (
	"strings"

	"delay-scheduler/internal/base/notation"
)

// protocols maps each value of Kafka's security.protocol to whether it needs TLS and SASL.
var protocols = map[string]struct{ tls, sasl bool }{
	"PLAINTEXT": {}, "SSL": {tls: true}, "SASL_PLAINTEXT": {sasl: true}, "SASL_SSL": {tls: true, sasl: true},
}

// readBrokers normalises kafka.brokers to one host:port per item. A prefix such as SSL:// turns TLS on, unless the user
// has set kafka.tls.enabled (tlsGiven). A prefix that conflicts with the TLS or SASL settings is reported as a problem.
func (k *Kafka) readBrokers(p *problems, tlsGiven bool) {
	type broker struct{ path, written, protocol string }
	var prefixed []broker
	var addresses []string
	for i, item := range k.Brokers {
		path := indexed("kafka.brokers", i)
		if p.concern(path) {
			continue
		}
		parts := splitCommas(item)
		if len(parts) == 0 {
			parts = []string{item}
		}
		for _, written := range parts {
			protocol, address := cutProtocol(written)
			switch {
			case strings.Contains(written, "@"):
				p.add(path, "", "want host:port without a user or password: set those in kafka.sasl")
			case !validAddress(address, false):
				p.add(path, written, "want host:port, such as localhost:9092")
			default:
				addresses = append(addresses, address)
				if protocol != "" {
					prefixed = append(prefixed, broker{path, written, protocol})
					k.TLS.Enabled = k.TLS.Enabled || protocols[protocol].tls && !tlsGiven
				}
			}
		}
	}
	for _, b := range prefixed {
		switch needs := protocols[b.protocol]; {
		case needs.tls && !k.TLS.Enabled:
			p.add(b.path, b.written, b.protocol+" needs TLS: set kafka.tls.enabled to true")
		case !needs.tls && k.TLS.Enabled:
			p.add(b.path, b.written, b.protocol+" means no TLS, but kafka.tls.enabled or another broker's prefix turns it on: remove one of them")
		case needs.sasl && k.SASL.Mechanism == "none":
			p.add(b.path, b.written, b.protocol+" needs SASL: set kafka.sasl.mechanism and its credentials")
		}
	}
	if len(addresses) == 0 && len(k.Brokers) > 0 {
		addresses = defaultKafka().Brokers // Every broker was already reported as invalid; avoid a further error about an empty list.
	}
	k.Brokers = addresses
}

// cutProtocol splits off a security protocol prefix such as SSL://. Any other prefix, such as the listener
// name INTERNAL://, stays in the address, because it does not say how to connect.
func cutProtocol(s string) (protocol, address string) {
	prefix, address, found := strings.Cut(s, "://")
	for name := range protocols {
		if found && notation.Choice(prefix, name) == name {
			return name, strings.TrimSuffix(address, "/")
		}
	}
	return "", s
}
