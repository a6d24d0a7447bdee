package config

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSourceTopicIsNeverTreatedAsDLQ(t *testing.T) {
	c := load(t, "sources: [{topics: ['*-delay'], dead_letter_topic: morgue}]\ndead_letters: {topics: ['*-dlq', morgue, 'x*']}")
	for topic, want := range map[string]bool{
		"orders-dlq": true, "morgue": true, "xy": true, "x-delay": false, "__x-dlq": false, "orders": false,
	} {
		require.Equal(t, want, c.IsDeadLetter(topic), topic)
	}
}

func TestCustomDeadLetterTopicIsRecognizedAsDLQ(t *testing.T) {
	c := load(t, "sources: [{topics: ['*-delay'], dead_letter_topic: morgue}]\ndead_letters: {enabled: true}")
	require.True(t, c.IsDeadLetter("morgue"))
	require.True(t, c.IsDeadLetter("orders-dlq"))
	require.Empty(t, c.Warnings())
}

func TestDLQSecretsLoadFromFilesAndAreRedacted(t *testing.T) {
	t.Chdir(t.TempDir()) // Use short relative paths, because errors truncate long values.
	for name, text := range map[string]string{"store": "postgres://me:geheim@db/incidents\n", "hook": "https://chat/geheim", "key": "geheim", "template": "{}"} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
	for path, file := range map[string]string{
		"dead_letters.store_file": "store", "dead_letters.alerts.webhook_file": "hook",
		"dead_letters.alerts.secret_file": "key", "dead_letters.alerts.template_file": "template",
	} {
		t.Setenv(envName(path), file)
	}
	c, err := Load("", nil)
	require.NoError(t, err)
	require.Equal(t, "store", c.DeadLetters.StoreFile)
	require.NotContains(t, c.Show(), "geheim")

	t.Setenv(envName("dead_letters.store_file"), "key")
	t.Setenv(envName("dead_letters.alerts.webhook"), "chat/geheim")
	_, err = Load("", nil)
	require.ErrorContains(t, err, "dead_letters.store_file (SCHEDULER_DEAD_LETTERS_STORE_FILE): want a URL, such as postgres://user:password@host/database")
	require.ErrorContains(t, err, "want one of dead_letters.alerts.webhook and dead_letters.alerts.webhook_file, not both")
	require.NotContains(t, err.Error(), "geheim")
}
