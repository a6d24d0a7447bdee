package setup

import (
	"crypto/tls"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

// loginMessages starts a broker with TLS that accepts every token.
func loginMessages(t *testing.T) (*config.Config, <-chan string) {
	authority := testkafka.NewAuthority(t)
	issued := authority.Issue(t, "broker")
	pair, err := tls.X509KeyPair(issued.Cert, issued.Key)
	require.NoError(t, err)
	b := testkafka.Fake(t, kfake.TLS(&tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}))
	messages := make(chan string, 10)
	b.AcceptLogins(0, func(message string) error { messages <- message; return nil })
	c := config.Default()
	c.Kafka.Brokers, c.Kafka.ConnectTimeout = b.Addrs(), time.Minute
	c.Kafka.TLS = config.KafkaTLS{Enabled: true, CAFile: authority.File(t)}
	return c, messages
}

func logIn(t *testing.T, c *config.Config) {
	t.Helper()
	require.NoError(t, c.Validate())
	admin, err := Admin(c)
	require.NoError(t, err)
	defer admin.Close()
	_, err = admin.ClusterID(t.Context())
	require.NoError(t, err)
}

func TestKafkaClientsShareOneOAuthToken(t *testing.T) {
	issuer := testkafka.NewIssuer(t, "geheim", time.Hour)
	c, messages := loginMessages(t)
	c.Kafka.SASL = config.SASL{Mechanism: "oauthbearer", OAuth: config.OAuth{
		TokenURL: issuer.TokenURL, CAFile: issuer.Authority.File(t), ClientID: "me", ClientSecret: "geheim", Extensions: "logicalCluster=lkc-1",
	}}

	for range 3 {
		logIn(t, c)
		require.Equal(t, "n,,\x01auth=Bearer "+issuer.Issued()[0]+"\x01logicalCluster=lkc-1\x01\x01", <-messages)
	}

	require.Len(t, issuer.Issued(), 1)
}

func TestMSKLoginSendsSignedToken(t *testing.T) {
	testkafka.IsolateAWS(t, nil)
	c, messages := loginMessages(t)
	c.Kafka.SASL = config.SASL{Mechanism: "aws-msk-iam", AWS: config.AWS{Region: "eu-west-1"}}

	logIn(t, c)

	request, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(strings.TrimPrefix(<-messages, "n,,\x01auth=Bearer "), "\x01"))
	require.NoError(t, err)
	require.Contains(t, string(request), "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&")
	require.Contains(t, string(request), "X-Amz-Credential="+testkafka.AWSKeyID)
}
