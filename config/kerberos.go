package config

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
