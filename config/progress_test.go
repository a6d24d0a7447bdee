package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestProgressTopicCannotBeTurnedOff(t *testing.T) {
	for _, value := range []string{`""`, `true`, `"TRUE"`, `yes`} {
		c, err := build("f", []byte("progress: {enabled: "+value+"}"), nil)
		require.NoError(t, err, value)
		shown, err := build("f", []byte(c.Show()), nil)
		require.NoError(t, err, value)
		require.Equal(t, c.Progress, shown.Progress, value)
	}
	const fix = "the progress topic is required: remove this setting, run scheduler topics create"
	for _, value := range []string{`false`, `off`, `"FALSE"`} {
		_, err := build("f", []byte("progress: {enabled: "+value+"}"), nil)
		require.ErrorContains(t, err, fix, value)
	}
	t.Setenv("SCHEDULER_PROGRESS_ENABLED", "false")
	_, err := Load("", nil)
	require.ErrorContains(t, err, fix)
}

func TestInvalidProgressTopicSettingsAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		`progress: {enabled: maybe}`:                                          "progress.enabled",
		`commit: {metadata_limit: 511}`:                                       "want 512 to",
		`progress: {topic: "a b"}`:                                            "legal topic name",
		`progress: {topic: a-dlq}`:                                            "a topic of its own",
		`progress: {topic: __consumer_offsets}`:                               "a topic of its own",
		`progress: {topic: __delay-scheduler-targets}`:                        "the state topic",
		`{progress: {topic: p}, targets: {state_topic: p}}`:                   "the state topic",
		`{progress: {topic: p}, sources: [{topics: [p]}]}`:                    "a source",
		`{progress: {topic: p}, targets: {allow: [p]}}`:                       "as a target",
		`{progress: {topic: p}, sources: [{topics: [a], business_topic: p}]}`: "business_topic of a source",
	} {
		_, err := build("f", []byte(text), nil)
		require.ErrorContains(t, err, want, text)
	}
}

func TestProgressTopicCannotBeSourceOrTarget(t *testing.T) {
	require.Equal(t, "__delay-scheduler-progress", Default().ProgressTopic())
	seen := map[string]bool{}
	for _, names := range [][2]string{{"g", ""}, {"a b", ""}, {"a/b", ""}, {strings.Repeat("g", 239), ""}, {"g", "team-delay"}} {
		c := Default()
		c.Group.ID, c.Progress.Topic = names[0], names[1]
		c.Sources[0].Topics, c.Sources[1].Targets.Allow = []string{"*"}, []string{"*"}
		name := c.ProgressTopic()
		require.True(t, delay.ValidTopic(name), name)
		require.False(t, seen[name], name)
		seen[name] = true
		_, source := c.SourceFor(name)
		require.False(t, source, name)
		for i := range c.Sources {
			rules := c.TargetsOf(&c.Sources[i])
			require.NotEmpty(t, (&delay.Rules{Allow: rules.Allow, Deny: rules.Deny}).Refuses(name), name)
		}
	}
}

func TestCommitFormatDS1IsRefusedWithTheFix(t *testing.T) {
	for _, text := range []string{`commit: {format: auto}`, `commit: {format: ""}`} {
		_, err := build("f", []byte(text), nil)
		require.NoError(t, err, text)
	}
	_, err := build("f", []byte(`commit: {format: ds1}`), nil)
	require.ErrorContains(t, err, `commit.format is "ds1" (f:1): want auto: remove this setting`)

	t.Setenv("SCHEDULER_COMMIT_FORMAT", "ds1")
	_, err = Load("", nil)
	require.ErrorContains(t, err, "remove this setting")
}
