package config

import (
	"net"
	"net/url"
	"regexp"
	"strings"

	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/internal/base/bearer"
)

// The SASL mechanisms that log in with a token.
const (
	mechanismOAuth = "oauthbearer"
	mechanismMSK   = "aws-msk-iam"
)

// OAuth configures the SASL mechanism oauthbearer.
type OAuth struct {
	// TokenURL is the issuer's token endpoint, for the client credentials grant. A token is replaced after half of its
	// lifetime.
	// Default: empty.
	TokenURL string `mapstructure:"token_url"`
	// ClientID identifies the client at the issuer.
	// Default: empty.
	ClientID string `mapstructure:"client_id"`
	// ClientSecret is the client's secret at the issuer.
	// Default: empty.
	ClientSecret Secret `mapstructure:"client_secret"`
	// ClientSecretFile is a file containing the client's secret. It is reread for every token.
	// Default: empty.
	ClientSecretFile string `mapstructure:"client_secret_file"`
	// Scope lists the scopes to request, separated by spaces or commas.
	// Default: empty.
	Scope string `mapstructure:"scope"`
	// Audience is sent as the audience parameter.
	// Default: empty.
	Audience string `mapstructure:"audience"`
	// CAFile is a PEM file of CA certificates for verifying the issuer. Empty means the
	// system's CAs.
	// Default: empty.
	CAFile string `mapstructure:"ca_file"`
	// TokenFile is a file containing a token that another process renews. It is reread for every login.
	// Default: empty.
	TokenFile string `mapstructure:"token_file"`
	// Extensions lists comma-separated name=value pairs that are sent to the broker with each token.
	// Default: empty.
	Extensions string `mapstructure:"extensions"`
}

// AWS configures the SASL mechanism aws-msk-iam.
type AWS struct {
	// Region is the AWS region of the cluster, such as eu-west-1.
	// Default: empty.
	Region string `mapstructure:"region"`
	// Profile selects a profile in the shared AWS files. Empty means the AWS SDK's default order.
	// Default: empty.
	Profile string `mapstructure:"profile"`
	// RoleARN is an IAM role to assume with those credentials.
	// Default: empty.
	RoleARN string `mapstructure:"role_arn"`
}

const oauthSection = "kafka.sasl.oauth"

// issuerSettings returns the OAuth settings that apply only when tokens are requested from token_url.
func (o OAuth) issuerSettings() []setting {
	return []setting{
		{"token_url", withoutCredentials(o.TokenURL)},
		{"client_id", o.ClientID},
		{"client_secret", o.ClientSecret.String()},
		{"client_secret_file", o.ClientSecretFile},
		{"scope", o.Scope},
		{"audience", o.Audience},
		{"ca_file", o.CAFile},
	}
}

// withoutCredentials redacts a URL that may contain a password.
func withoutCredentials(address string) string {
	if strings.Contains(address, "@") {
		return redacted
	}
	return address
}

func (c *Config) checkOAuth(p *problems) {
	o := c.Kafka.SASL.OAuth
	switch {
	case c.Kafka.SASL.Mechanism != mechanismOAuth:
		p.checkUnused(oauthSection, "set kafka.sasl.mechanism to oauthbearer, or remove this key",
			append(o.issuerSettings(), setting{"token_file", o.TokenFile}, setting{"extensions", o.Extensions})...)
		return
	case o.TokenFile != "":
		p.checkUnused(oauthSection, "the token comes from kafka.sasl.oauth.token_file: remove one of the two keys", o.issuerSettings()...)
		if file, err := credential.OpenSecret(oauthSection+".token", o.TokenFile, nil); err != nil {
			p.add(oauthSection+".token_file", o.TokenFile, "want a readable file that contains only the token: "+err.Error())
		} else if token := file.Now(); !bearer.Valid(token) || token[0] == '{' {
			p.add(oauthSection+".token_file", o.TokenFile, "want a file that contains only the token, without Bearer, JSON or spaces")
		}
	case o.TokenURL == "":
		p.add(oauthSection+".token_url", "", "want the issuer's token endpoint, since kafka.sasl.mechanism is oauthbearer (or kafka.sasl.oauth.token_file)")
	default:
		p.checkIssuer(o)
	}
	if _, err := bearer.ParseExtensions(o.Extensions); err != nil {
		p.add(oauthSection+".extensions", o.Extensions, err.Error())
	}
}

func (p *problems) checkIssuer(o OAuth) {
	if u, err := url.Parse(o.TokenURL); err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil {
		p.add(oauthSection+".token_url", withoutCredentials(o.TokenURL), "want a URL without a user or password, such as https://login.example.com/oauth2/token")
	}
	if o.ClientID == "" {
		p.add(oauthSection+".client_id", "", "want the client's id at the issuer, since kafka.sasl.oauth.token_url is set")
	}
	p.checkSecret(oauthSection+".client_secret", o.ClientSecret, o.ClientSecretFile)
	if o.ClientSecret == "" && o.ClientSecretFile == "" {
		p.add(oauthSection+".client_secret_file", "", "want a file with the client's secret, since kafka.sasl.oauth.token_url is set (or kafka.sasl.oauth.client_secret)")
	}
	if o.CAFile != "" {
		if _, err := credential.OpenAuthorities(o.CAFile, nil); err != nil {
			p.add(oauthSection+".ca_file", o.CAFile, "want a file with PEM certificates: "+err.Error())
		}
	}
}

var (
	awsRegionPattern = regexp.MustCompile(`^[a-z]+(-[a-z]+)+-[0-9]+$`)
	awsRolePattern   = regexp.MustCompile(`^arn:aws[a-z-]*:iam::[0-9]{12}:role/[!-~]+$`)
)

func (c *Config) checkAWS(p *problems) {
	a := c.Kafka.SASL.AWS
	if c.Kafka.SASL.Mechanism != mechanismMSK {
		p.checkUnused("kafka.sasl.aws", "set kafka.sasl.mechanism to aws-msk-iam, or remove this key",
			setting{"region", a.Region}, setting{"profile", a.Profile}, setting{"role_arn", a.RoleARN})
		return
	}
	if !c.Kafka.TLS.Enabled {
		p.add("kafka.tls.enabled", "false", "want true, since kafka.sasl.mechanism is aws-msk-iam")
	}
	if !awsRegionPattern.MatchString(a.Region) {
		p.add("kafka.sasl.aws.region", a.Region, "want the AWS region of the cluster, such as eu-west-1")
	}
	if a.RoleARN != "" && !awsRolePattern.MatchString(a.RoleARN) {
		p.add("kafka.sasl.aws.role_arn", a.RoleARN, "want the ARN of a role, such as arn:aws:iam::123456789012:role/scheduler, or an empty value")
	}
}

func (c *Config) insecureOAuth() (warnings []string) {
	if c.Kafka.SASL.Mechanism != mechanismOAuth {
		return nil
	}
	if !c.Kafka.TLS.Enabled {
		warnings = append(warnings, "kafka.sasl.mechanism is oauthbearer without kafka.tls.enabled: the token can be read on the network")
	}
	u, err := url.Parse(c.Kafka.SASL.OAuth.TokenURL)
	if err == nil && u.Scheme == "http" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
		warnings = append(warnings, "kafka.sasl.oauth.token_url does not use https: the client secret can be read on the network")
	}
	return warnings
}
