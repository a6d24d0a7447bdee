package config

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEnvVariablesExpandInSettingsOfEveryType(t *testing.T) {
	for name, value := range map[string]string{"API_TOKEN": "s3cret", "BROKERS": "a:1,b:2", "STAGE": "prod", "LINGER": "9ms", "ON": "true", "EMPTY": ""} {
		t.Setenv(name, value)
	}
	c := load(t, `
# ${NOT_SET} in a comment is not read
kafka:
  brokers: ${BROKERS}
  client_id: ${NOT_SET:-fallback}
group:
  id: ${STAGE}-scheduler-${env:STAGE}
  instance_id: ${EMPTY:-}
sources:
  - topics: ["${STAGE}.*-delay"]
forward:
  linger: ${LINGER}
http:
  token: ${API_TOKEN}
  pprof: ${ON}
`)
	require.Equal(t, []string{"a:1", "b:2"}, c.Kafka.Brokers)
	require.Equal(t, "fallback", c.Kafka.ClientID)
	require.Equal(t, "prod-scheduler-prod", c.Group.ID)
	require.Empty(t, c.Group.InstanceID)
	require.Equal(t, []string{"prod.*-delay"}, c.Sources[0].Topics)
	require.Equal(t, 9*time.Millisecond, c.Forward.Linger)
	require.Equal(t, "s3cret", c.HTTP.Token.Reveal())
	require.True(t, c.HTTP.PProf)
	require.Empty(t, c.Warnings())
}

func TestEnvVariablesExpandInFlagsAndOtherEnvVariables(t *testing.T) {
	t.Setenv("API_TOKEN", "s3cret")
	t.Setenv("STAGE", "prod")
	t.Setenv("SCHEDULER_HTTP_TOKEN", "${API_TOKEN}")
	c, err := Load(writeFile(t, "group:\n  id: ${OVERRIDDEN}"), map[string]string{"group.id": "${STAGE}-x"})
	require.NoError(t, err)
	require.Equal(t, "s3cret", c.HTTP.Token.Reveal())
	require.Equal(t, "prod-x", c.Group.ID)
}

func TestEnvVariableValueIsNotParsedAsYAML(t *testing.T) {
	t.Setenv("OTHER", "expanded twice")
	for _, content := range []string{"a: b #c", "x\nlog: {level: debug}", `"quoted'`, "*alias", "null", "${OTHER}", "$${OTHER}"} {
		t.Setenv("CONTENT", content)
		c := load(t, "dead_letters:\n  data_dir: ${CONTENT}\n  alerts:\n    secret: ${CONTENT}\n")
		require.Equal(t, content, c.DeadLetters.DataDir)
		require.Equal(t, content, c.DeadLetters.Alerts.Secret.Reveal())
		require.Equal(t, content, load(t, c.Show()).DeadLetters.DataDir)
	}
}

func TestEnvVariableExpandsInSecretOnlyIfItIsTheWholeSecret(t *testing.T) {
	t.Setenv("PW", "expanded")
	for written, tt := range map[string]struct {
		want   string
		warned bool
	}{
		"${PW}": {"expanded", false}, "$${PW}": {"${PW}", false}, "pa$$word": {"pa$$word", false}, "a${b": {"a${b", false},
		"hunter2${PW}": {"hunter2${PW}", true}, "hunter2$${PW}": {"hunter2$${PW}", true}, "${PW:?hunter2}": {"${PW:?hunter2}", true}, "$PW": {"$PW", true},
	} {
		c := load(t, "http:\n  token: "+written)
		require.Equal(t, tt.want, c.HTTP.Token.Reveal())
		warnings := strings.Join(c.Warnings(), "\n")
		require.Equal(t, tt.warned, strings.Contains(warnings, "scheduler.yaml:2): $"), written)
		require.NotContains(t, warnings, "hunter2")
	}
}

func TestReferenceToUnsetOrEmptyEnvVariableIsAnError(t *testing.T) {
	t.Setenv("EMPTY", "")
	require.Equal(t, []string{
		"kafka.brokers[1] (scheduler.yaml:4): environment variable SECOND is not set: set it, or write $${SECOND} for the literal text",
		"http.token (scheduler.yaml:6): environment variable EMPTY is empty: give it a value, or write ${EMPTY:-} to allow an empty one",
	}, refused(t, "kafka:\n  brokers:\n  - a:1\n  - ${SECOND}:1\nhttp:\n  token: ${EMPTY}\n", nil))
}

func TestConfigErrorsHideEnvVariableValues(t *testing.T) {
	t.Setenv("PW", "hunter2")
	lines := refused(t, "kafka:\n  brokers: ${PW}\nhttp:\n  token_file: ${PW}\nforward:\n  linger: ${PW}\n", nil)
	require.Len(t, lines, 3)
	for _, line := range lines {
		require.Contains(t, line, ` is "${PW}" (scheduler.yaml:`)
		require.NotContains(t, line, "hunter2")
	}
}
