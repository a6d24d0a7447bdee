package config

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func withOAuth(keys string) string {
	return "kafka: {tls: {enabled: true}, sasl: {mechanism: oauthbearer, oauth: {" + keys + "}}}"
}

func TestInvalidOAuthAndAWSSettingsAreRejected(t *testing.T) {
	f := newFiles(t)
	require.NoError(t, os.WriteFile("response", []byte(`{"access_token":"geheim"}`), 0o600))
	const client, msk = "client_id: me, client_secret: geheim, ", "kafka: {tls: {enabled: true}, sasl: {mechanism: aws-msk-iam, "
	for _, tt := range [][3]string{
		{withOAuth(""), "kafka.sasl.oauth.token_url", "(or kafka.sasl.oauth.token_file)"},
		{withOAuth(client + "token_url: login.example/token"), "kafka.sasl.oauth.token_url", "want a URL"},
		{withOAuth(client + "token_url: 'https://me:geheim@a/'"), "kafka.sasl.oauth.token_url", "without a user or password"},
		{withOAuth("token_url: 'https://a/', client_secret: geheim"), "kafka.sasl.oauth.client_id", "want the client's id"},
		{withOAuth("token_url: 'https://a/', client_id: me"), "kafka.sasl.oauth.client_secret_file", "want a file with the client's secret"},
		{withOAuth(client + "token_url: 'https://a/', client_secret_file: PASSWORD"), "kafka.sasl.oauth.client_secret_file", "not both"},
		{withOAuth(client + "token_url: 'https://a/', ca_file: NOISE"), "kafka.sasl.oauth.ca_file", "no PEM certificate"},
		{withOAuth("token_file: PASSWORD, client_secret: geheim"), "kafka.sasl.oauth.client_secret", "remove one of the two keys"},
		{withOAuth("token_file: /none"), "kafka.sasl.oauth.token_file", "no such file"},
		{withOAuth("token_file: response"), "kafka.sasl.oauth.token_file", "without Bearer, JSON or spaces"},
		{withOAuth("token_file: PASSWORD, extensions: lkc-1"), "kafka.sasl.oauth.extensions", "want name=value"},
		{"kafka: {sasl: {oauth: {client_secret: geheim}}}", "kafka.sasl.oauth.client_secret", "set kafka.sasl.mechanism to oauthbearer"},
		{"kafka: {sasl: {aws: {region: eu-west-1}}}", "kafka.sasl.aws.region", "set kafka.sasl.mechanism to aws-msk-iam"},
		{"kafka: {sasl: {mechanism: aws-msk-iam, aws: {region: eu-west-1}}}", "kafka.tls.enabled", "want true"},
		{msk + "aws: {}}}", "kafka.sasl.aws.region", "such as eu-west-1"},
		{msk + "aws: {region: eu-west-1a}}}", "kafka.sasl.aws.region", "such as eu-west-1"},
		{msk + "aws: {region: us-gov-west-1, role_arn: scheduler}}}", "kafka.sasl.aws.role_arn", "want the ARN of a role"},
		{msk + "password: geheim, aws: {region: eu-west-1}}}", "kafka.sasl.password", "has no user name or password"},
	} {
		said := refused(t, f.fill(tt[0]), nil)
		require.Len(t, said, 1, tt[0])
		require.True(t, strings.HasPrefix(said[0], tt[1]+" "), said[0])
		require.Contains(t, said[0], tt[2])
		require.NotContains(t, said[0], "geheim")
	}
}

func TestEnvVariablesConfigureOAuthAndAWSLogin(t *testing.T) {
	f := newFiles(t)
	const role = "arn:aws:iam::123456789012:role/scheduler"
	for want, variables := range map[SASL][]string{
		{Mechanism: "oauthbearer", OAuth: OAuth{TokenURL: "https://a/", ClientID: "me", ClientSecret: "geheim", Scope: "a b", Audience: "kafka", CAFile: f.ca}}: {
			"OAUTH_TOKEN_URL=https://a/", "OAUTH_CLIENT_ID=me", "OAUTH_CLIENT_SECRET=geheim", "OAUTH_SCOPE=a b", "OAUTH_AUDIENCE=kafka", "OAUTH_CA_FILE=" + f.ca,
		},
		{Mechanism: "oauthbearer", OAuth: OAuth{TokenURL: "https://a/", ClientID: "me", ClientSecretFile: f.password}}: {
			"OAUTH_TOKEN_URL=https://a/", "OAUTH_CLIENT_ID=me", "OAUTH_CLIENT_SECRET_FILE=" + f.password,
		},
		{Mechanism: "oauthbearer", OAuth: OAuth{TokenFile: f.password, Extensions: "a=1,b=2"}}: {
			"OAUTH_TOKEN_FILE=" + f.password, "OAUTH_EXTENSIONS=a=1,b=2",
		},
		{Mechanism: "aws-msk-iam", AWS: AWS{Region: "eu-west-1", Profile: "prod", RoleARN: role}}: {
			"AWS_REGION=eu-west-1", "AWS_PROFILE=prod", "AWS_ROLE_ARN=" + role,
		},
	} {
		t.Run(want.Mechanism, func(t *testing.T) {
			t.Setenv("SCHEDULER_KAFKA_TLS_ENABLED", "true")
			t.Setenv("SCHEDULER_KAFKA_CONNECT_TIMEOUT", "7s")
			for _, variable := range append(variables, "MECHANISM="+want.Mechanism, "TIMEOUT=1m") {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv("SCHEDULER_KAFKA_SASL_"+name, value)
			}
			c, err := Load("", nil)
			require.NoError(t, err)
			want.Timeout = time.Minute
			require.Equal(t, want, c.Kafka.SASL)
			require.Equal(t, 7*time.Second, c.Kafka.ConnectTimeout)
			require.Empty(t, c.Warnings())
			require.NotContains(t, c.Show()+fmt.Sprintf("%+v", c), "geheim")
		})
	}
}

func TestCleartextOAuthWarns(t *testing.T) {
	f := newFiles(t)
	const client = "client_id: me, client_secret: geheim, "
	require.Empty(t, load(t, withOAuth(client+"token_url: 'http://localhost:14293'")).Warnings())
	for text, want := range map[string]string{
		withOAuth(client + "token_url: 'http://login.example/token'"):                    "the client secret can be read",
		f.fill("kafka: {sasl: {mechanism: oauthbearer, oauth: {token_file: PASSWORD}}}"): "the token can be read",
	} {
		warnings := load(t, text).Warnings()
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0], want)
	}
}
