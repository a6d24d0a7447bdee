package setup

import (
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/internal/auth/token"
	"delay-scheduler/internal/kafkaio/connection"
)

// tokens returns a source of SASL tokens. It returns nil if the mechanism uses no tokens,
// or reads them from a file.
func tokens(s config.SASL) connection.TokenSource {
	var fetch token.Fetch
	switch o := s.OAuth; {
	case s.Mechanism == "aws-msk-iam":
		fetch = token.MSK{Region: s.AWS.Region, Profile: s.AWS.Profile, RoleARN: s.AWS.RoleARN}.Fetch
	case s.Mechanism == "oauthbearer" && o.TokenURL != "":
		fetch = token.ClientCredentials{
			TokenURL: o.TokenURL, ClientID: o.ClientID, Secret: o.ClientSecret.Reveal, SecretFile: o.ClientSecretFile,
			Scopes: strings.Fields(strings.ReplaceAll(o.Scope, ",", " ")), Audience: o.Audience, CAFile: o.CAFile,
		}.Fetch
	default:
		return nil
	}
	return token.NewCache(fetch)
}
