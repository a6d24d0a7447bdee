package config

import (
	"strings"
	"time"

	"delay-scheduler/internal/auth/credential"
)

// SASL configures authentication to the brokers.
type SASL struct {
	// Mechanism selects the SASL mechanism. Use plain only with TLS.
	// Default: none.
	Mechanism string `mapstructure:"mechanism" oneof:"none plain scram-sha-256 scram-sha-512 oauthbearer aws-msk-iam gssapi"`
	// Username is the SASL user, the principal in the cluster's ACLs. For gssapi it is the Kerberos principal,
	// such as scheduler@EXAMPLE.COM.
	// Default: empty.
	Username string `mapstructure:"username"`
	// Password is the SASL password. Prefer password_file.
	// Default: empty.
	Password Secret `mapstructure:"password"`
	// PasswordFile is a file containing the password. It is reread for every connection.
	// Default: empty.
	PasswordFile string `mapstructure:"password_file"`
	// Timeout limits how long a SASL login may take once the broker has answered, including the wait for a token.
	// Default: 15s.
	Timeout time.Duration `mapstructure:"timeout" range:"1s..5m" optional:"true"`
	// OAuth configures the mechanism oauthbearer. Set either token_url or token_file.
	OAuth OAuth `mapstructure:"oauth"`
	// AWS configures the mechanism aws-msk-iam.
	AWS AWS `mapstructure:"aws"`
	// Kerberos configures the mechanism gssapi.
	Kerberos Kerberos `mapstructure:"kerberos"`
}

func (c *Config) checkSecurity(p *problems) {
	c.checkKafkaTLS(p)
	c.checkSASL(p)
	h := c.HTTP
	p.checkPair("http.tls", h.TLS.CertFile, h.TLS.KeyFile)
	token := p.checkToken("http.token", h.Token, h.TokenFile)
	if read := p.checkToken("http.read_token", h.ReadToken, h.ReadTokenFile); read != "" && read == token {
		key := "http.read_token"
		if h.ReadTokenFile != "" {
			key += "_file"
		}
		p.add(key, h.ReadTokenFile, "want another token than the operators' (openssl rand -hex 32 makes one)")
	}
}

// checkToken checks an HTTP token, and returns it as a client would send it.
func (p *problems) checkToken(path string, token Secret, file string) string {
	p.checkSecret(path, token, file)
	if strings.ContainsFunc(token.Reveal(), func(c rune) bool { return c <= ' ' || c > '~' }) {
		p.add(path, "", "want printable ASCII characters without spaces")
	}
	if f, err := credential.OpenSecret(path, file, nil); err == nil {
		return f.Now()
	}
	return token.Reveal()
}

func (c *Config) checkSASL(p *problems) {
	s := c.Kafka.SASL
	p.checkSecret("kafka.sasl.password", s.Password, s.PasswordFile)
	c.checkOAuth(p)
	c.checkAWS(p)
	c.checkKerberos(p)
	if s.Mechanism == "none" || s.Mechanism == mechanismOAuth || s.Mechanism == mechanismMSK {
		want := "SASL is off: set kafka.sasl.mechanism, or remove this key"
		if s.Mechanism != "none" {
			want = "kafka.sasl.mechanism " + s.Mechanism + " has no user name or password: remove this key"
		}
		p.checkUnused("kafka.sasl", want, setting{"username", s.Username}, setting{"password", s.Password.String()}, setting{"password_file", s.PasswordFile})
		return
	}
	if s.Username == "" || strings.ContainsFunc(s.Username, unprintable) {
		p.add("kafka.sasl.username", s.Username, "want the name of a user, since kafka.sasl.mechanism is "+s.Mechanism)
	}
	if s.Password == "" && s.PasswordFile == "" && s.Mechanism != mechanismGSSAPI {
		p.add("kafka.sasl.password_file", "", "want a file with the password, since kafka.sasl.mechanism is "+s.Mechanism+" (or kafka.sasl.password)")
	}
}

// setting is the name of a configuration key and its printable value.
type setting struct{ name, value string }

// checkUnused reports each key that is set although it has no effect.
func (p *problems) checkUnused(section, want string, settings ...setting) {
	for _, s := range settings {
		if s.value != "" {
			p.add(section+"."+s.name, s.value, want)
		}
	}
}

// checkPair checks that a certificate and its key are set together and match.
func (p *problems) checkPair(section, cert, key string) {
	p.checkBoth(section, cert, key)
	if cert == "" || key == "" {
		return
	}
	if _, err := credential.OpenPair(cert, key, nil); err != nil {
		p.add(section+".cert_file", cert, "want a PEM certificate whose key is in key_file: "+err.Error())
	}
}

// checkBoth checks that a certificate and its key are set together.
func (p *problems) checkBoth(section, cert, key string) {
	switch {
	case cert != "" && key == "":
		p.add(section+".key_file", "", "want the private key of "+section+".cert_file")
	case cert == "" && key != "":
		p.add(section+".cert_file", "", "want the certificate of "+section+".key_file")
	}
}

// checkSecret checks that a secret's file is readable, and that the secret is not also set directly.
func (p *problems) checkSecret(path string, secret Secret, file string) {
	if file == "" {
		return
	}
	if secret != "" {
		p.add(path+"_file", file, "want one of "+path+" and "+path+"_file, not both")
	}
	if _, err := credential.OpenSecret(path, file, nil); err != nil {
		p.add(path+"_file", file, "want a readable file that contains only the secret: "+err.Error())
	}
}

// insecure returns warnings about valid settings that expose credentials or data.
func (c *Config) insecure() []string {
	var w []string
	if c.Kafka.SASL.Mechanism == "plain" && !c.Kafka.TLS.Enabled {
		w = append(w, "kafka.sasl.mechanism is plain without kafka.tls.enabled: the password can be read on the network")
	}
	w = append(w, c.insecureOAuth()...)
	w = append(w, c.insecureRegistry()...)
	return append(w, c.exposed()...)
}
