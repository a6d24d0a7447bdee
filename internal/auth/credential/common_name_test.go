package credential

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

func handshakeWith(t *testing.T, server testkafka.Certificate, client *tls.Config) error {
	t.Helper()
	pair, err := tls.X509KeyPair(server.Cert, server.Key)
	require.NoError(t, err)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	require.NoError(t, err)
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	accepted, err := listener.Accept()
	require.NoError(t, err)
	defer accepted.Close()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { _ = accepted.(*tls.Conn).Handshake() }) // It fails if the client refuses the certificate.
	return tls.Client(conn, client).Handshake()
}

func TestF92CommonNameCountsOnlyOnRequestAndWithValidChain(t *testing.T) {
	const host = "kafka.example.test"
	root, noSAN := testkafka.NewAuthority(t), testkafka.ValidFor()
	constrained := root.Intermediate(t, func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"other.test"} })
	forClients := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	for name, tt := range map[string]struct {
		server testkafka.Certificate
		host   string
		want   string
	}{
		"common name":        {root.Issue(t, host, noSAN), host, ""},
		"other case":         {root.Issue(t, "Kafka.Example.Test", noSAN), host, ""},
		"wildcard":           {root.Issue(t, "*.example.test", noSAN), host, ""},
		"intermediate CA":    {root.Intermediate(t).Issue(t, host, noSAN), host, ""},
		"alternative name":   {root.Issue(t, "other", testkafka.ValidFor(host)), host, ""},
		"alternative IP":     {root.Issue(t, "other"), "127.0.0.1", ""},
		"other common name":  {root.Issue(t, "other.example.test", noSAN), host, "not valid for any names"},
		"no name":            {root.Issue(t, "", noSAN), host, "not valid for any names"},
		"wildcard too short": {root.Issue(t, "*.test", noSAN), host, "not valid for any names"},
		"other DNS name":     {root.Issue(t, host, testkafka.ValidFor("other.test")), host, "valid for other.test"},
		"IP as common name":  {root.Issue(t, "127.0.0.1", noSAN), "127.0.0.1", "use SANs instead"},
		"unknown CA":         {testkafka.NewAuthority(t).Issue(t, host, noSAN), host, "unknown authority"},
		"expired":            {root.Issue(t, host, noSAN, testkafka.Expired()), host, "expired"},
		"not for servers":    {root.Issue(t, host, noSAN, forClients), host, "incompatible key usage"},
		"constrained CA":     {constrained.Issue(t, host, noSAN), host, "name constraints"},
	} {
		t.Run(name, func(t *testing.T) {
			client, err := OpenTLS("tls", TLSFiles{CAFile: root.File(t), AllowCommonName: true}, nil)
			require.NoError(t, err)
			err = handshakeWith(t, tt.server, client.Config(tt.host))
			if tt.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tt.want)
			}
		})
	}

	client, err := OpenTLS("tls", TLSFiles{CAFile: root.File(t)}, nil)
	require.NoError(t, err)
	require.ErrorContains(t, handshakeWith(t, root.Issue(t, host, noSAN), client.Config(host)), "legacy Common Name")
}
