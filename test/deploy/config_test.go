package deploy

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// effective has the configuration keys that the manifests must agree with.
type effective struct {
	Sources []struct {
		Topics []string
		Retry  map[string]any
	}
	Group struct {
		ID             string
		InstanceID     string `json:"instance_id"`
		SessionTimeout string `json:"session_timeout"`
	}
	Memory struct {
		Budget      string
		MaxInFlight string `json:"max_in_flight"`
		CacheDir    string `json:"cache_dir"`
	}
	Schedules struct{ Topics []string }
	HTTP      struct {
		Listen        string
		TokenFile     string `json:"token_file"`
		ReadTokenFile string `json:"read_token_file"`
		PublicMetrics bool   `json:"public_metrics"`
	}
	DeadLetters struct {
		Enabled bool
		DataDir string `json:"data_dir"`
		Server  string
	} `json:"dead_letters"`
	Console struct {
		Prefix string
		Hosts  []string
	}
	Shutdown struct {
		DrainTimeout string `json:"drain_timeout"`
	}
}

// secretFile matches the path of a mounted secret.
var secretFile = regexp.MustCompile(`/run/secrets/[\w./-]+`)

// secretText is the content of every secret that is no certificate or URL.
const secretText = "not-a-real-secret"

// keytab has one AES key of scheduler@EXAMPLE.COM.
const keytab = "\x05\x02\x00\x00\x00\x37\x00\x01\x00\x0bEXAMPLE.COM\x00\x09scheduler\x00\x00\x00\x01\x00\x00\x00\x01\x01\x00\x11\x00\x10not-a-real-key.."

// install writes a configuration and the secrets that it names into a temporary directory.
func install(t *testing.T, text string, env []string) (path string, localEnv []string) {
	t.Helper()
	dir := t.TempDir()
	local := func(mounted string) string {
		content := secretText
		switch filepath.Base(mounted) {
		case "url":
			content = "postgres://user:password@127.0.0.1:1/incidents"
		case "token":
			if strings.Contains(mounted, "http-read") {
				content += "-to-read" // The two tokens must differ.
			}
		case "client.properties":
			content = "bootstrap.servers=given:9093\nsecurity.protocol=SSL\n"
		case "truststore.jks":
			content = keyPair(t)[".crt"] // The type is found from the content.
		case "scheduler.keytab":
			content = keytab
		case "webhook":
			content = "https://127.0.0.1:1/hook"
		case "ca.crt", "tls.crt", "tls.key":
			content = keyPair(t)[filepath.Ext(mounted)]
		}
		path := filepath.Join(dir, mounted)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	for _, e := range env {
		localEnv = append(localEnv, secretFile.ReplaceAllStringFunc(e, local))
	}
	path = filepath.Join(dir, "scheduler.yaml")
	require.NoError(t, os.WriteFile(path, []byte(secretFile.ReplaceAllStringFunc(text, local)), 0o600))
	return path, localEnv
}

// keyPair returns the certificate and key of httptest as PEM, by file extension.
func keyPair(t *testing.T) map[string]string {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	pair := server.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	require.NoError(t, err)
	return map[string]string{
		".crt": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})),
		".key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	}
}

// load returns the configuration that the scheduler resolves from a file and an environment. An error or a
// warning fails the test.
func load(t *testing.T, text string, env []string) effective {
	t.Helper()
	path, env := install(t, text, env)
	_, warnings := said(t, env, "config", "validate", "-c", path)
	for line := range strings.Lines(warnings) {
		// Allow two warnings: users supply their own TLS certificate, and
		// TestEveryWorkloadReadsHTTPTokenFromKubernetesSecret checks the token.
		require.Regexp(t, `http\.(tls|token_file)`, line, "a warning of scheduler config validate")
	}
	var e effective
	require.NoError(t, yaml.Unmarshal([]byte(scheduler(t, env, "config", "show", "-c", path)), &e))
	return e
}

func (e effective) drain(t *testing.T) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(e.Shutdown.DrainTimeout)
	require.NoError(t, err)
	return d
}

// forDLQService is the extra memory that package app allows for the DLQ service.
const forDLQService = 96 << 20

// heap returns the memory that the scheduler needs, by the formula in docs/operate/memory.md. The scheduler derives Go's
// memory limit from it.
func (e effective) heap(t *testing.T) int64 {
	t.Helper()
	need := size(t, e.Memory.Budget)*6/5 + size(t, e.Memory.MaxInFlight) + 80<<20
	if e.DeadLetters.Enabled {
		need += forDLQService
	}
	if n := int64(len(e.Schedules.Topics)); n > 0 { // at their default limits
		need += 32<<20 + n*(64<<20+100_000*400)
	}
	return need
}

func (e effective) port(t *testing.T) int32 {
	t.Helper()
	host, port, found := strings.Cut(e.HTTP.Listen, ":")
	require.True(t, found)
	require.Equal(t, "0.0.0.0", host, "nobody outside the container reaches it otherwise")
	n, err := strconv.Atoi(port)
	require.NoError(t, err)
	return int32(n)
}

var sizes = regexp.MustCompile(`^(\d+)([KMG]i)B$`)

func size(t *testing.T, text string) int64 {
	t.Helper()
	m := sizes.FindStringSubmatch(text)
	require.NotNil(t, m, "size %q", text)
	n, err := strconv.ParseInt(m[1], 10, 64)
	require.NoError(t, err)
	return n << map[string]int{"Ki": 10, "Mi": 20, "Gi": 30}[m[2]]
}
