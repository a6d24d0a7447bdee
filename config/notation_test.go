package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConfigAcceptsOtherSpellingsOfSizesDurationsAndLists(t *testing.T) {
	for _, tt := range []struct{ path, written, usual string }{
		{"log.level", "WARNING", "warn"},
		{"log.level", "DEBUG", "debug"},
		{"memory.budget", "512Mi", "512MiB"},
		{"memory.budget", "256MB", "256000000"},
		{"memory.budget", "1.5GiB", "1536MiB"},
		{"dead_letters.retention", "1w", "7d"},
		{"dead_letters.retention", "P1DT2H", "26h"},
		{"forward.give_up_after", "PT5M", "5m"},
		{"forward.max_lanes", "1e+04", "10000"},
		{"http.pprof", "Yes", "true"},
		{"kafka.brokers", "PLAINTEXT://a:1, plaintext://[::1]:2/", "a:1,[::1]:2"},
		{"kafka.brokers", `["a:1,b:2", c:3]`, "a:1,b:2,c:3"},
		{"targets.deny", `["a*", b]`, "a*,b"},
	} {
		t.Run(tt.path+"="+tt.written, func(t *testing.T) {
			want, err := Load("", map[string]string{tt.path: tt.usual})
			require.NoError(t, err)
			require.NotEqual(t, Default(), want)
			section, key, _ := strings.Cut(tt.path, ".")
			require.Equal(t, want, load(t, section+":\n  "+key+": "+tt.written))
			require.Equal(t, want, load(t, "\ufeff"+tt.path+": "+tt.written+"\r\n---\r\n"))
			byFlag, err := Load("", map[string]string{tt.path: tt.written})
			require.NoError(t, err)
			require.Equal(t, want, byFlag)
			t.Setenv(envName(tt.path), tt.written+"\r") // from an environment file with CRLF
			byEnvironment, err := Load("", nil)
			require.NoError(t, err)
			require.Equal(t, want, byEnvironment)
		})
	}
}

func TestAmbiguousSizeAndDurationUnitsAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"memory.budget: 256m":         "Kubernetes and the JVM read m differently",
		"dead_letters.retention: P1M": "months and years vary in length",
		"dead_letters.retention: 1M":  "M can mean minutes or months",
	} {
		require.Contains(t, refused(t, text, nil)[0], want)
	}
}

func TestSSLSchemeInBrokerAddressEnablesTLS(t *testing.T) {
	const sasl = "\nkafka.sasl: {mechanism: SCRAM_SHA_512, username: u, password: p}"
	for text, tls := range map[string]bool{
		"SSL://a:1": true, "SSL://a:1\nkafka.tls.server_name: a": true, "SASL_SSL://a:1" + sasl: true, "SASL_PLAINTEXT://a:1" + sasl: false, "PLAINTEXT://a:1": false,
	} {
		c := load(t, "kafka.brokers: "+text)
		require.Equal(t, []string{"a:1"}, c.Kafka.Brokers)
		require.Equal(t, tls, c.Kafka.TLS.Enabled, text)
	}
	for text, want := range map[string]string{
		"SSL://a:1\nkafka.tls.enabled: false":      "SSL needs TLS",
		"SASL_SSL://a:1":                           "SASL_SSL needs SASL",
		"SASL_PLAINTEXT://a:1":                     "SASL_PLAINTEXT needs SASL",
		"PLAINTEXT://a:1\nkafka.tls.enabled: true": "PLAINTEXT means no TLS",
		"PLAINTEXT://a:1,SSL://b:1":                "PLAINTEXT means no TLS",
		"INTERNAL://a:1":                           "want host:port",
		"['']":                                     "want host:port",
	} {
		lines := refused(t, "kafka.brokers: "+text, nil)
		require.Len(t, lines, 1, text)
		require.Contains(t, lines[0], "(scheduler.yaml:1): "+want)
	}
}

func TestDottedYAMLKeysAreEquivalentToNestedOnes(t *testing.T) {
	require.Equal(t,
		load(t, "kafka: {brokers: [a:1], client_id: x, tls: {enabled: true, server_name: a}}\nsources: [{topics: [a], retry: {steps: [1s], jitter: 0}}]"),
		load(t, "kafka.brokers: [a:1]\nkafka: {client_id: x, tls.enabled: true}\nkafka.tls.server_name: a\nsources:\n- topics: [a]\n  retry:\n  retry.steps: [1s]\n  retry.jitter: 0"))
	for text, want := range map[string]string{
		"kafka.brokers: a:1\nkafka:\n  brokers: b:1": "kafka.brokers (scheduler.yaml:3): duplicate key",
		"kafka:\n  brokers: b:1\nkafka.brokers: a:1": "kafka.brokers (scheduler.yaml:3): duplicate key",
		"\nkafka.broker: a:1":                        "kafka.broker (scheduler.yaml:2): unknown key, the nearest known one is kafka.brokers",
		"\nlog.level: loud":                          `log.level is "loud" (scheduler.yaml:2): want debug, info, warn or error`,
	} {
		require.Equal(t, []string{want}, refused(t, text, nil))
	}
}

func TestEmptyRetrySectionInYAMLWarns(t *testing.T) {
	const source = "sources:\n- topics: [a]\n  retry:"
	c := load(t, source+"\n")
	require.Equal(t, load(t, source+" {}").Sources, c.Sources)
	require.Len(t, c.Warnings(), 1)
	require.Contains(t, c.Warnings()[0], "scheduler.yaml:3): the key has no value and makes this a retry source")

	for _, null := range []string{" null", " ~"} {
		c = load(t, source+null)
		require.Nil(t, c.Sources[0].Retry)
		require.Empty(t, c.Warnings())
	}
	for _, conflict := range []string{"\n  max_delay: 1m", "\nforward: {keep_scheduling_headers: true}"} {
		c = load(t, source+conflict)
		require.Nil(t, c.Sources[0].Retry)
		require.Contains(t, c.Warnings()[0], "the key has no value and is ignored")
	}
}

func TestYAMLTyposReportLineAndFix(t *testing.T) {
	for text, want := range map[string]string{
		"sources:\n- topics: [*-delay]":              `put the value in quotes, as in "*-delay"`,
		"targets:\n  allow: *":                       "unquoted *",
		"sources:\r\n- topics: [a, *.retry.30s]\r\n": "unquoted *",
		"log: {}\n```":                               "Markdown code fence",
		"kafka:\n\tbrokers: a:1":                     "indented with a tab: use spaces",
		"kafka:\n\u00a0\u00a0brokers: a:1":           "a non-breaking space (U+00A0): replace it with a plain space",
		"log:\n  level:\u00a0info":                   "a non-breaking space",
		"log:\n  level: \u200binfo":                  "an invisible character (U+200B): delete it",
		"log:\n  level: “info”":                      "a typographic quote (U+201C)",
		"sources:\n- topics: [a–delay]":              "a typographic dash (U+2013)",
		"kafka:\n  brokers: [${BROKER}]":             `write "${NAME}"`,
		"log: {}\n# caf\xe9":                         "save the file as UTF-8",
		"\xff\xfe#\x00\n\x00\t\x00a\x00:\x00":        "indented with a tab",
		"log: {level:\n  \"\u00a0x\"}":               "a non-breaking space",
	} {
		lines := refused(t, text, nil)
		require.Len(t, lines, 1, text)
		require.Contains(t, lines[0], "(scheduler.yaml:2): ", text)
		require.Contains(t, lines[0], want, text)
	}
	require.Contains(t, refused(t, "", map[string]string{"log.level": "“info”"})[0], "a typographic quote")
}

func TestTypographicQuoteInYAMLWarns(t *testing.T) {
	c := load(t, "group:\n  id: “billing”")
	require.Equal(t, "“billing”", c.Group.ID)
	require.Contains(t, c.Warnings()[0], "scheduler.yaml:2): found a typographic quote")
	require.Empty(t, load(t, "group:\n  id: \"“billing”\" # it’s\u00a0meant").Warnings())
}

func TestConfigSyntaxErrorsDoNotRevealSecret(t *testing.T) {
	for _, text := range []string{
		"http:\n  token: *hunter2", "http:\n  token: @hunter2", "http: {token:hunter2}", "http.token=hunter2", "hunter2",
		"kafka:\n  sasl.password:hunter2", "kafka.brokers: SASL_SSL://me:hunter2@a:1", "http.token: {a: hunter2}",
	} {
		require.NotContains(t, strings.Join(refused(t, text, nil), "\n"), "hunter2", text)
	}
	for _, token := range []string{"!hunter2", "&hunter2"} {
		warnings := strings.Join(load(t, "http.token: "+token).Warnings(), "\n")
		require.Contains(t, warnings, "scheduler.yaml:1): YAML drops a word")
		require.NotContains(t, warnings, "hunter2")
	}
	_, err := overrides([]string{"http.token:hunter2"})
	require.ErrorContains(t, err, `"http.token:..."`)
}
