package config

import (
	"strings"

	"delay-scheduler/internal/auth/kerberos"
)

const mechanismGSSAPI = "gssapi"

// Kerberos configures the SASL mechanism gssapi.
type Kerberos struct {
	// KeytabFile is a keytab with the keys of the principal in kafka.sasl.username, instead of a password.
	// It is reread for every login.
	// Default: empty.
	KeytabFile string `mapstructure:"keytab_file"`
	// ServiceName is the first part of the brokers' principals, as in their sasl.kerberos.service.name. Empty means kafka.
	// Default: empty.
	ServiceName string `mapstructure:"service_name"`
	// KDCs lists the KDCs of the principal's realm as host or host:port, separated by commas. With it, no krb5.conf is needed.
	// Default: empty.
	KDCs string `mapstructure:"kdcs"`
	// ConfigFile is a krb5.conf, instead of kdcs. Without either, the file in KRB5_CONFIG or /etc/krb5.conf is read.
	// Default: empty.
	ConfigFile string `mapstructure:"config_file"`
}

func (c *Config) checkKerberos(p *problems) {
	const section = "kafka.sasl.kerberos"
	s := c.Kafka.SASL
	k := c.Kafka.SASL.Kerberos
	before := len(*p)
	if s.Mechanism != mechanismGSSAPI {
		p.checkUnused(section, "set kafka.sasl.mechanism to gssapi, or remove this key",
			setting{"keytab_file", k.KeytabFile}, setting{"service_name", k.ServiceName}, setting{"kdcs", k.KDCs}, setting{"config_file", k.ConfigFile})
		return
	}
	if k.KeytabFile != "" {
		p.checkUnused("kafka.sasl", "the key comes from "+kerberos.KeyKeytab+": remove one of the two keys", secretSettings("password", s.Password, s.PasswordFile)...)
	} else if s.Password == "" && s.PasswordFile == "" {
		p.add(kerberos.KeyKeytab, "", "want the principal's keytab, since kafka.sasl.mechanism is gssapi (or kafka.sasl.password_file)")
	}
	if k.KDCs != "" {
		p.checkUnused(section, "the KDCs come from "+kerberos.KeyKDCs+": remove one of the two keys", setting{"config_file", k.ConfigFile})
	}
	if strings.ContainsAny(k.ServiceName, " /@") {
		p.add(section+".service_name", k.ServiceName, "want only the first part of the brokers' principals, such as kafka")
	}
	if len(*p) > before || s.Username == "" {
		return
	}
	_, err := kerberos.Open(kerberos.Options{Principal: s.Username, KeytabFile: k.KeytabFile, KDCs: k.KDCs, ConfigFile: k.ConfigFile})
	p.addCredentials(err, map[string]fileSetting{
		kerberos.KeyPrincipal: {value: s.Username}, kerberos.KeyKeytab: {value: k.KeytabFile},
		kerberos.KeyKDCs: {value: k.KDCs}, kerberos.KeyConfig: {value: k.ConfigFile},
	})
}
