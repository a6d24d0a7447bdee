package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnknownKeyNamesTheKeyThatWasMeant(t *testing.T) {
	for path, want := range map[string]string{
		"topic":                        "sources[].topics",
		"topics":                       "sources[].topics",
		"kafka.topic":                  "sources[].topics",
		"sources[1].topic":             "sources[1].topics",
		"dead_letters.topic":           "dead_letters.topics",
		"max_retries":                  "sources[].retry.max_attempts",
		"sources[0].retry.max_retries": "sources[0].retry.max_attempts",
		"sources[0].maxDelay":          "sources[0].max_delay",
		"sources[0].dlq":               "sources[0].dead_letter_topic",
		"sources[0].allow":             "sources[].targets.allow",
		"dlq":                          "dead_letters",
		"port":                         "http.listen",
		"http.port":                    "http.listen",
		"kafka.port":                   "kafka.brokers",
		"log_level":                    "log.level",
		"kafka.password":               "kafka.sasl.password",
		"kafak.tls.enabled":            "kafka.tls.enabled",
	} {
		require.Equal(t, "unknown key, the nearest known one is "+want, unknownKey(path), path)
	}
}

func TestUnknownKeyWithoutOneNearKeyListsItsSection(t *testing.T) {
	for _, path := range []string{"log.colour", "log.enabled", "log.file.path"} {
		require.Equal(t, "unknown key, log has the keys level, format", unknownKey(path))
	}
	require.Contains(t, unknownKey("colour"), "unknown key, the top level has the keys kafka, group, ")
}
