package setup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestConfigHashIgnoresProgressTopicName(t *testing.T) {
	plain, named := config.Default(), config.Default()
	named.Progress.Topic = "team.progress"
	before, err := NewSources(plain)
	require.NoError(t, err)
	after, err := NewSources(named)
	require.NoError(t, err)
	require.Equal(t, before.Of("a-delay").Fingerprint, after.Of("a-delay").Fingerprint)
	require.NotEmpty(t, after.Of("a-delay").Rules.Refuses("team.progress"))
	was := AnnouncedRules(Announcement(plain))
	for key, digest := range AnnouncedRules(Announcement(named)) {
		require.Equal(t, key == "progress.topic", digest != was[key], key)
	}
}

func TestMemberAnnouncesWhatKeepsOlderMembersOnTheProgressTopic(t *testing.T) {
	pairs := Announcement(config.Default())
	require.Equal(t, "1", pairs["can.progress"])
	require.True(t, UsesProgress(pairs))

	delete(pairs, "can.progress")
	require.False(t, UsesProgress(pairs))
	require.True(t, Upgraded(pairs), "a member of 1.1.0 without the topic is no foreign program")
}
