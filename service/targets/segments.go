package targets

import (
	"context"
	"strconv"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/preflight"
)

// ShortenSegments waits until the state topic exists, and then sets its segment.ms if it has the brokers' default. Compaction
// skips the newest segment, which by default holds a week of reports. It tries once; "scheduler check" warns if that has failed.
func (m *Member) ShortenSegments(ctx context.Context) {
	if len(m.config.Targets.Limits) == 0 || !m.config.Group.CreateTopics {
		return
	}
	for reading, _ := m.readState(); !reading; reading, _ = m.readState() {
		if !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
	const key = "segment.ms"
	log := m.log.With(zap.String("topic", m.topic.Name))
	all, err := m.topic.Admin.TopicConfigs(ctx, m.topic.Name)
	if err != nil {
		log.Debug("the settings of the state topic cannot be read", zap.Error(err))
		return
	}
	settings := all[m.topic.Name]
	compacted := settings["cleanup.policy"].Value == "compact"
	if segment := settings[key]; !compacted || segment.Own || !preflight.StateSegmentTooLong(segment.Value) {
		return
	}
	wanted := strconv.FormatInt(preflight.StateSegment.Milliseconds(), 10)
	if err := m.topic.Admin.AlterTopic(ctx, m.topic.Name, map[string]string{key: wanted}); err != nil {
		log.Info("cannot shorten the segments of the state topic (scheduler check names the fix)", zap.Error(err))
		return
	}
	log.Info("shortened the segments of the state topic, so that old reports are compacted", zap.String(key, wanted))
}
