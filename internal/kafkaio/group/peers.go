package group

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

// Under failoverKey, a member announces what its peers may conclude from its silence.
const (
	failoverKey = "group.failover"
	mayAwait    = "await" // it gives signs of life during a rebalance
	mayEvict    = "evict" // it always gives them, and stops sending without them
)

// Kafka's names for the states of a group.
const (
	stateStable    = "Stable"
	statePreparing = "PreparingRebalance"
)

// peers is what a member knows of the group's other members in one generation.
type peers struct {
	self    string
	topics  subscription // this member's; it may not be allowed to read the commits of others
	variant func(metadata string, n int) string

	known bool // the group was described while it was stable, which is the only time that Kafka shows the assignments
	byID  map[string]*peer
	// keepsEpochs is set once a placeholder was read with a sign. A broker that is not Apache Kafka may drop a commit's epoch.
	keepsEpochs bool
}

type peer struct {
	id, client string
	announced  string // the value of failoverKey
	subscribed []string
	assigned   []string // the topics of its partitions
	// partitions is empty if the peer has none, or if one of them is in a topic that this member does not subscribe to.
	partitions []connection.TopicPartition

	commits   map[connection.TopicPartition]connection.Committed // nil until they were read
	changedAt time.Time                                          // when the last change was seen or may have been missed
	checkedAt time.Time                                          // when the last reading of its commits was requested
	committed map[connection.TopicPartition]bool                 // the partitions that it has committed in this generation
	canSign   bool                                               // one of those commits has variants
	answered  bool                                               // it has given a sign of life since expectAnswers
	reported  bool                                               // its current silence was logged
}

// describe updates the list of members. During a rebalance, it only removes those that have gone.
func (ps *peers) describe(group *sarama.GroupDescription) {
	maps.DeleteFunc(ps.byID, func(id string, _ *peer) bool { return group.Members[id] == nil })
	if group.State != stateStable {
		return
	}
	ps.known = true
	for id, m := range group.Members {
		if id != ps.self && ps.byID[id] == nil {
			ps.byID[id] = ps.newPeer(id, m)
		}
	}
}

func (ps *peers) newPeer(id string, m *sarama.GroupMemberDescription) *peer {
	p := &peer{id: id, client: m.ClientId + " at " + strings.TrimPrefix(m.ClientHost, "/")}
	p.committed = map[connection.TopicPartition]bool{}
	meta, err := m.GetMemberMetadata()
	if err != nil || meta == nil {
		return p
	}
	p.announced = parsePairs(meta.UserData)[failoverKey]
	p.subscribed = meta.Topics
	assignment, err := m.GetMemberAssignment()
	if err != nil || assignment == nil {
		return p
	}
	for topic, numbers := range assignment.Topics {
		if len(numbers) > 0 {
			p.assigned = append(p.assigned, topic)
		}
	}
	if !ps.topics.includes(assignment.Topics) {
		return p
	}
	for topic, numbers := range assignment.Topics {
		for _, n := range numbers {
			p.partitions = append(p.partitions, connection.TopicPartition{Topic: topic, Partition: n})
		}
	}
	return p
}

func (ps *peers) alone() bool { return ps.known && len(ps.byID) == 0 }

// watched returns the peers whose commits can be read. There are none while the group has a member that does not take part.
func (ps *peers) watched() (list []*peer) {
	for _, p := range ps.byID {
		if p.announced == "" {
			return nil
		}
		if len(p.partitions) > 0 {
			list = append(list, p)
		}
	}
	return list
}

// watchedByAnother reports whether a third member with fast failover can read all of p's commits.
func (ps *peers) watchedByAnother(p *peer) bool {
	for _, other := range ps.byID {
		if other == p || other.announced != mayEvict {
			continue
		}
		lacks := func(topic string) bool { return !slices.Contains(other.subscribed, topic) }
		if !slices.ContainsFunc(p.assigned, lacks) {
			return true
		}
	}
	return false
}

// fastStandbys counts the peers without partitions that have fast failover and this member's topics.
func (ps *peers) fastStandbys() (n int) {
	topics := ps.topics.topics()
	for _, p := range ps.byID {
		fastStandby := p.announced == mayEvict && len(p.assigned) == 0
		if fastStandby && slices.Equal(p.subscribed, topics) {
			n++
		}
	}
	return n
}

func (ps *peers) partitions() (all []connection.TopicPartition) {
	for _, p := range ps.watched() {
		all = append(all, p.partitions...)
	}
	return all
}

// observe compares the peers' commits with the last ones. They were requested at the time asked, and have arrived now.
func (ps *peers) observe(found map[connection.TopicPartition]connection.Committed, asked, now time.Time) {
	for _, p := range ps.watched() {
		// The variants repeat, so equal commits before and after a gap prove no silence.
		if asked.Sub(p.checkedAt) > maxGap {
			p.changedAt = now
		}
		p.checkedAt = asked
		changed := p.update(found)
		if len(changed) == 0 {
			continue
		}
		p.changedAt = now
		p.reported = false
		ps.keepsEpochs = ps.keepsEpochs || slices.ContainsFunc(changed, hasSignInEpoch)
		p.canSign = slices.ContainsFunc(p.partitions, func(at connection.TopicPartition) bool {
			return p.committed[at] && ps.hasVariants(found[at].Metadata)
		})
		p.answered = p.answered || slices.ContainsFunc(changed, ps.isSign)
	}
}

// update stores the peer's commits, and returns those that have changed since the last call.
func (p *peer) update(found map[connection.TopicPartition]connection.Committed) (changed []connection.Committed) {
	before := p.commits
	p.commits = make(map[connection.TopicPartition]connection.Committed, len(p.partitions))
	for _, at := range p.partitions {
		p.commits[at] = found[at]
		if before != nil && before[at] != found[at] {
			changed = append(changed, found[at])
			p.committed[at] = true
		}
	}
	return changed
}

func (ps *peers) hasVariants(metadata string) bool {
	if metadata == offset.Candidate {
		return ps.keepsEpochs
	}
	return ps.variant(metadata, variants) != ps.variant(metadata, 0)
}

func (ps *peers) isSign(c connection.Committed) bool {
	return hasSignInEpoch(c) || c.Metadata != ps.variant(c.Metadata, 0)
}

func hasSignInEpoch(c connection.Committed) bool {
	return !c.Epoch.Known() && c.Epoch != offset.EpochVariant(0)
}

// signs reports whether the peer's silence means anything. A member that is still starting, for example, cannot commit.
func (p *peer) signs() bool { return p.canSign }

func (p *peer) silence() time.Duration { return p.checkedAt.Sub(p.changedAt) }

func (ps *peers) expectAnswers() {
	for _, p := range ps.byID {
		p.answered = false
	}
}

// awaited returns the number of peers that have given no sign of life since expectAnswers, although they could.
func (ps *peers) awaited() (n int) {
	for _, p := range ps.watched() {
		if p.signs() && !p.answered {
			n++
		}
	}
	return n
}

// evictable returns the peers whose lease has ended, because they have not committed for EvictedAfter.
func (ps *peers) evictable() (list []*peer) {
	for _, p := range ps.watched() {
		allowed := p.announced == mayEvict && p.signs()
		if allowed && p.silence() >= EvictedAfter {
			list = append(list, p)
		}
	}
	return list
}

// allSilent reports whether several peers give signs of life, and none has committed for the given time.
func (ps *peers) allSilent(d time.Duration) bool {
	signing := slices.DeleteFunc(ps.watched(), func(p *peer) bool { return !p.signs() })
	committing := slices.ContainsFunc(signing, func(p *peer) bool { return p.silence() < d })
	return len(signing) > 1 && !committing
}
