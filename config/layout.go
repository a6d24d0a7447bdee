package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
)

// Layout returns the delay, retry and dead-letter topics of a business topic. It looks among the topics that sources
// list by name. If no source sets business_topic to this topic, it also tries conventional names such as orders-delay.
func (c *Config) Layout(business string) delay.Layout {
	l := delay.Layout{DeadLetter: delay.DeadLetterTopic(business)}
	byRole := map[delay.Role]*[]string{delay.RoleDelay: &l.Delay, delay.RoleRetry: &l.Retry, delay.RoleLadder: &l.Ladder}
	for _, name := range c.candidates(business) {
		_, read := c.SourceFor(name)
		of, role := c.Locate(name)
		if list := byRole[role]; read && of == business && list != nil && !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
	}
	// Take the dead-letter topic and dialect from a single source. Prefer the source of the first ladder topic, then that of the
	// first retry topic, then that of the first delay topic.
	if names := slices.Concat(l.Ladder, l.Retry, l.Delay); len(names) > 0 {
		s, _ := c.SourceFor(names[0])
		if s.DeadLetterTopic != "" {
			l.DeadLetter = s.DeadLetterTopic
		}
		l.Dialect, _ = delay.DialectNamed(s.Dialect)
	}
	return l
}

// candidates returns the names that may be delay or retry topics of a business topic.
func (c *Config) candidates(business string) (names []string) {
	if !slices.Contains(c.BusinessTopics(), business) {
		usual := delay.DefaultLayout(business)
		names = slices.Concat(usual.Delay, usual.Retry)
	}
	for i := range c.Sources {
		for _, name := range c.Sources[i].Topics {
			if delay.ValidTopic(name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// Locate returns the business topic that a topic belongs to, and the topic's role, such as retry topic.
// Both are derived from the topic's name, unless its source sets business_topic.
func (c *Config) Locate(topic string) (business string, role delay.Role) {
	business, role = delay.Locate(topic)
	s, ok := c.SourceFor(topic)
	switch {
	case !ok || s.BusinessTopic == "":
		return business, role
	case len(s.Ladder) > 0, role == delay.RoleLadder:
		return s.BusinessTopic, delay.RoleLadder
	case s.Retry != nil:
		return s.BusinessTopic, delay.RoleRetry
	}
	return s.BusinessTopic, delay.RoleDelay
}

// BusinessTopics returns the distinct business_topic values of the sources.
func (c *Config) BusinessTopics() []string {
	return c.distinct(func(s *Source) string { return s.BusinessTopic })
}

// DeadLetterTopics returns the distinct dead_letter_topic values of the sources.
func (c *Config) DeadLetterTopics() []string {
	return c.distinct(func(s *Source) string { return s.DeadLetterTopic })
}

func (c *Config) distinct(value func(*Source) string) (all []string) {
	for i := range c.Sources {
		if v := value(&c.Sources[i]); v != "" && !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return all
}

// LadderDelays returns the fixed delay of each of the source's topics, from its ladder setting, or nil if that is not set.
func (s *Source) LadderDelays() map[string]time.Duration {
	if len(s.Ladder) == 0 {
		return nil
	}
	delays := map[string]time.Duration{}
	for i := range min(len(s.Topics), len(s.Ladder)) {
		delays[s.Topics[i]] = s.Ladder[i]
	}
	return delays
}

// fillLadder sets the default retry policy of a source with fixed-delay retry topics (ladder): one attempt for each topic.
func (s *Source) fillLadder() {
	if len(s.Ladder) == 0 {
		return
	}
	if s.Retry == nil {
		s.Retry = new(defaultRetry())
	}
	if s.Retry.MaxAttempts == attemptsUnset {
		s.Retry.MaxAttempts = len(s.Ladder)
	}
}

func (c *Config) checkBusinessTopic(p *problems, s *Source, path string) {
	topic := s.BusinessTopic
	key := path + ".business_topic"
	_, source := c.SourceFor(topic)
	switch {
	case topic == "" && len(s.Ladder) > 0:
		p.add(key, topic, "a ladder needs the topic that its records return to, such as payments.v1")
		return
	case topic == "":
		return
	case !delay.ValidTopic(topic) || strings.HasPrefix(topic, internalPrefix):
		p.add(key, topic, "want a legal topic name that does not begin with __, or an empty value")
	case source || c.isDeadLetterTopic(topic):
		p.add(key, topic, "want the topic that consumers read, not a source or a dead-letter topic")
	}
	for i, name := range s.Topics {
		first, read := c.SourceFor(name)
		at := indexed(path+".topics", i)
		switch {
		case strings.ContainsAny(name, "*?"):
			p.add(at, name, "want a topic name, not a pattern, because the source has a business_topic")
		case slices.Index(s.Topics, name) < i:
			p.add(at, name, "want each topic once")
		case read && first != s:
			p.add(at, name, "an earlier source matches this topic, and the first match wins: move this source before it")
		}
	}
}

func (c *Config) checkLadder(p *problems, s *Source, path string) {
	if len(s.Ladder) == 0 {
		return
	}
	key := path + ".ladder"
	delays := make([]string, len(s.Ladder))
	for i, d := range s.Ladder {
		delays[i] = formatDuration(d)
		p.atMostMaxDelay(indexed(key, i), d, s)
	}
	value := "[" + strings.Join(delays, ", ") + "]"
	first := slices.IndexFunc(c.Sources, func(o Source) bool { return len(o.Ladder) > 0 && o.BusinessTopic == s.BusinessTopic })
	switch {
	case len(s.Ladder) != len(s.Topics):
		p.add(key, value, fmt.Sprintf("want one delay for each entry of topics, which has %d", len(s.Topics)))
	case s.Retry == nil: // possible only in a Config built in Go, because Load adds the policy
		p.add(key, value, "a ladder needs retry")
	case s.Delay > 0 || len(s.Retry.Steps) > 0:
		p.add(key, value, "the ladder already sets the retry intervals: remove delay and retry.steps")
	case s.BusinessTopic != "" && &c.Sources[first] != s:
		p.add(key, value, fmt.Sprintf("sources[%d] already has the ladder of %s: list all its topics there", first, s.BusinessTopic))
	}
}
