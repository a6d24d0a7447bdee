package command

import (
	"os"
	"slices"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/service/admin/configinit"
)

// topicVariable is TopicFlag for every command, also for those whose --topic means something else.
const topicVariable = "SCHEDULER_TOPIC"

// choosesSources is the annotation of a --topic that is no filter.
const choosesSources = "chooses-sources"

// TopicFlag adds --topic, which chooses the sources in place of a file.
func (s *Config) TopicFlag() *Config {
	s.command.Flags().StringArrayVar(&s.topics, "topic", nil,
		`topic that your consumers read, for the sources and group of "config init" without a file (repeatable, or a,b; default: `+topicVariable+")")
	s.command.Flags().Lookup("topic").Annotations = map[string][]string{choosesSources: nil}
	return s
}

func (s *Config) chosenTopics() ([]string, error) {
	origin := "--topic"
	topics := DistinctItems(s.topics...)
	if list := os.Getenv(topicVariable); len(topics) == 0 && list != "" {
		origin = topicVariable
		topics = DistinctItems(list)
	}
	for _, topic := range topics {
		if err := configinit.CheckTopic(origin, topic); err != nil {
			return nil, Usage(err)
		}
	}
	return topics, nil
}

// LoadChosen is like Load, but the result has no sources if nothing chooses any.
func (s *Config) LoadChosen() (*config.Config, error) {
	topics, err := s.chosenTopics()
	if err != nil {
		return nil, err
	}
	return s.loadChosen(topics)
}

func (s *Config) loadChosen(topics []string) (*config.Config, error) {
	return s.load(func(path string, overrides map[string]string) (*config.Config, error) {
		return config.LoadChosen(path, overrides, topics...)
	})
}

// LoadToRun is like Load, but refuses a configuration without sources.
func (s *Config) LoadToRun() (*config.Config, error) {
	cfg, err := s.LoadChosen()
	if err == nil && len(cfg.Sources) == 0 {
		return nil, Usagef("configuration: %s\n  %s", NoSources, strings.Join(SourcesAdvice(cfg), "\n  "))
	}
	return cfg, err
}

// LoadForTopics is Load for a command that prepares business topics. With no file and one topic, it prepares the group
// that "run --topic" will use.
func (s *Config) LoadForTopics(topics []string) (*config.Config, error) {
	if os.Getenv(topicVariable) != "" || len(topics) != 1 || configinit.CheckTopic("--topic", topics[0]) != nil {
		return s.Load()
	}
	return s.load(func(path string, overrides map[string]string) (*config.Config, error) {
		if path != "" {
			return config.Load(path, overrides)
		}
		cfg, err := config.LoadChosen("", overrides)
		if err != nil || len(cfg.Sources) > 0 {
			return cfg, err
		}
		return config.LoadChosen("", overrides, topics...)
	})
}

// NoSources is the problem of a configuration without sources.
const NoSources = "sources is not set, and a scheduler reads only the topics that you choose"

// SourcesAdvice returns the lines that say how to choose sources. The patterns are those of a group that ran without the setting.
// Their order is a part of the fingerprint in commits.
func SourcesAdvice(cfg *config.Config) []string {
	return []string{
		"For an existing installation, put this line in the file, or its list in SCHEDULER_SOURCES, in this order:",
		`  sources: [{topics: ["*-delay"]}, {topics: ["*-retry"], retry: {}}]`,
		"Keep its group.id (" + cfg.Group.ID + `): "config init" would start a second group, which can send records again.`,
		`For a new installation, write a file with "scheduler config init --topic orders", or pass --topic orders (` + topicVariable + ").",
	}
}

// DistinctItems splits comma-separated lists. It keeps an empty item, so that an unset shell variable is reported.
func DistinctItems(lists ...string) (items []string) {
	for _, list := range lists {
		for item := range strings.SplitSeq(list, ",") {
			item = strings.TrimSpace(item)
			if !slices.Contains(items, item) {
				items = append(items, item)
			}
		}
	}
	return items
}
