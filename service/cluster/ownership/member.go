package ownership

import (
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
)

// These keys of a member's announcement list topics, by their hashes.
const (
	claimsKey = "claims" // those that it lists by name, and reads or is about to read
	waitsKey  = "waits"  // those that it leaves alone
	// maxAnnounced keeps each list below 8 kB. Other groups treat any further topic as one that only a pattern matches.
	maxAnnounced = 1000
)

// Member is what one group member knows and announces about its topics.
//
// Commits cannot show which of two running groups reads a topic, so the announcements serve as a lock. A member first publishes its
// claim by joining its group, and only then looks for other groups' claims. Of two that start together, at least one sees the other.
type Member struct {
	named    []string
	listings listings
	topics   topics
}

// NewMember returns the state of a member that is configured with these topics and patterns.
func NewMember(configured []string) *Member { return &Member{named: names(configured)} }

// names leaves out the patterns.
func names(configured []string) []string {
	return slices.DeleteFunc(slices.Clone(configured), func(topic string) bool { return !delay.ValidTopic(topic) })
}

// Listed takes a listing of the topics, for group.Options.Listed.
func (m *Member) Listed(topics map[string]offset.TopicID) { m.listings.add(topics) }

// Attach adds the member's announcement to the options of its group.
func (m *Member) Attach(o *group.Options) {
	o.AnnounceTopics = m.announcement
	joining := o.Joining
	o.Joining = func(id string) {
		m.topics.published(id)
		if joining != nil {
			joining(id)
		}
	}
}

func (m *Member) announcement() (pairs map[string]string, changed <-chan struct{}) {
	waiting, changed := m.topics.announce()
	claimed := slices.DeleteFunc(slices.Clone(m.named), func(topic string) bool { return waiting[topic] })
	pairs = map[string]string{}
	for key, names := range map[string][]string{claimsKey: claimed, waitsKey: slices.Sorted(maps.Keys(waiting))} {
		var hashes []string
		for _, name := range names[:min(len(names), maxAnnounced)] {
			hashes = append(hashes, hashOf(name))
		}
		if len(hashes) > 0 {
			pairs[key] = strings.Join(hashes, " ")
		}
	}
	return pairs, changed
}

func hashOf(topic string) string {
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(topic))), 36)
}

// stance is what a group does about a topic.
type stance uint8

const (
	absent      stance = iota // no member subscribes to it, although the group may have commits and members
	waits                     // it leaves the topic alone
	reads                     // it subscribes without a claim: by a pattern, as release 1.1.0, or as another program
	claims                    // it reads the topic or is about to, and starts no partition against another claim
	rebalancing               // the brokers do not tell meanwhile
)

// stanceOf combines the members' announcements. One without partitions of the topic never learns that the others wait.
func stanceOf(g kafkaadmin.GroupState, topic string) stance {
	if slices.Contains(g.NextTopics, topic) {
		return reads
	}
	var ofAll, ofAssigned stance
	someWait := false
	for _, m := range g.Members {
		one := memberStance(m.Subscription, topic)
		if one == rebalancing {
			return one
		}
		someWait = someWait || one == waits
		ofAll = max(ofAll, one)
		if len(m.Subscription.Assigned[topic]) > 0 {
			ofAssigned = max(ofAssigned, one)
		}
	}
	if someWait {
		return max(ofAssigned, waits)
	}
	return ofAll
}

func memberStance(s *kafkaadmin.Subscription, topic string) stance {
	lists := func(key string) bool { return slices.Contains(strings.Fields(s.Announced[key]), hashOf(topic)) }
	switch {
	case s == nil:
		return rebalancing
	case !slices.Contains(s.Topics, topic):
		return absent
	case lists(waitsKey):
		return waits
	case lists(claimsKey):
		return claims
	}
	return reads
}

// MayRead reports whether a group reads a topic, or is rebalancing.
func MayRead(g kafkaadmin.GroupState, topic string) bool { return stanceOf(g, topic) >= reads }

// MayGiveWay reports whether a group that seems to read a topic may yet leave it alone. If so, it does within SettlesIn.
func MayGiveWay(g kafkaadmin.GroupState, topic string) bool { return stanceOf(g, topic) >= claims }
