package setup

import (
	"iter"
	"slices"
	"strings"

	"delay-scheduler/internal/tenant"
)

// addConfigured notes the business topics that the configuration names.
func (s *Sources) addConfigured() {
	names := s.config.BusinessTopics()
	for _, limit := range s.config.Targets.Limits {
		for _, pattern := range limit.Topics {
			topic, _, _ := tenant.Split(pattern)
			names = append(names, topic)
		}
	}
	for _, name := range names {
		if !s.IsSource(name) { // The group retry-worker does not make its topic one of orders-retry.
			s.businesses.Store(name, true)
		}
	}
	for i := range s.config.Sources {
		s.AddTopics(slices.Values(s.config.Sources[i].Topics))
	}
}

// AddTopics tells BusinessOf which topics exist. It needs those that a source matches by a pattern, and ignores other topics.
func (s *Sources) AddTopics(names iter.Seq[string]) {
	for name := range names {
		if s.IsSource(name) {
			business, _ := s.Locate(name)
			s.businesses.Store(business, true)
		}
	}
}

// BusinessOf returns the business topic of a redelivery topic, and any other target unchanged. The longest known business topic
// wins: orders-eu-billing-redelivery belongs to orders-eu, not to orders. If none fits, the group is taken to have no hyphen.
func (s *Sources) BusinessOf(target string) string {
	head, ok := strings.CutSuffix(target, "-redelivery")
	if !ok {
		return target
	}
	last := strings.LastIndexByte(head, '-')
	if last <= 0 || s.IsSource(target) {
		return target
	}
	for end := last; end > 0; end = strings.LastIndexByte(head[:end], '-') {
		if _, known := s.businesses.Load(head[:end]); known {
			return head[:end]
		}
	}
	return head[:last]
}

// LimitFor returns the index of the entry of targets.limits against which a target's records count, or -1.
func (s *Sources) LimitFor(target string) int {
	_, i := s.config.Targets.LimitOf(target, s.BusinessOf(target), "")
	return i
}
