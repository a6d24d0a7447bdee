package targets

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/preflight"
)

// PrepareTopic keeps the state topic fit for the rate limits, if there are any, until ctx ends.
func (m *Member) PrepareTopic(ctx context.Context) {
	if len(m.config.Targets.Limits) == 0 {
		return
	}
	shortened := !m.config.Group.CreateTopics
	var retryAt time.Time
	for {
		switch reading, _ := m.readState(); {
		case reading:
			m.absence.Store(new(""))
			if !shortened {
				shortened = true
				m.shortenSegments(ctx)
			}
		case time.Now().After(retryAt):
			why := m.createTopic(ctx)
			m.absence.Store(&why)
			if why != "" {
				retryAt = time.Now().Add(m.config.Kafka.MetadataRefresh) // Retry slowly, because brokers log every denied request.
			}
		}
		if !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// CreatingTopic reports whether the first attempt of PrepareTopic is unfinished.
func (m *Member) CreatingTopic() bool {
	return len(m.config.Targets.Limits) > 0 && m.absence.Load() == nil
}

// createTopic creates the state topic if it is missing. It returns why the member must do without it, or "".
func (m *Member) createTopic(ctx context.Context) (why string) {
	const missing = "the state topic does not exist, and "
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	states, _ := m.topic.Admin.DescribeTopics(ctx, m.topic.Name) // Run reports an outage.
	switch topic := states[m.topic.Name]; {
	case connection.IsForbidden(topic.Err):
		return "access to the state topic is denied"
	case !errors.Is(topic.Err, connection.ErrUnknownTopic):
		return ""
	case !m.config.Group.CreateTopics:
		return missing + "group.create_topics is false"
	case !slices.Contains(topic.Operations, "READ"), !slices.Contains(topic.Operations, "WRITE"):
		// A member sends nothing while the topic exists and cannot be read.
		return missing + "the brokers do not confirm READ and WRITE on it"
	}
	if err := ensureTopic(ctx, m.topic, m.log); err != nil {
		return missing + "cannot be created (" + err.Error() + ")"
	}
	wait.Signal(m.retry)
	return ""
}

// absenceTroubles reports a state topic that the rate limits lack.
func (m *Member) absenceTroubles() []kafkaio.Trouble {
	why := m.absence.Load()
	if why == nil || *why == "" {
		return nil
	}
	return []kafkaio.Trouble{{Reason: ReasonState, Subject: m.topic.Name, Detail: *why +
		": each member sends only its equal part of a rate limit, and replays to limited targets are refused (scheduler check names the fix)"}}
}

// shortenSegments sets the state topic's segment.ms if it has the brokers' default. Compaction skips the newest segment, which by
// default holds a week of reports. "scheduler check" warns if this has failed.
func (m *Member) shortenSegments(ctx context.Context) {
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
