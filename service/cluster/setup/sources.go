package setup

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"sync"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/retry"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/recordview/mask"
)

// Sources holds the rules and retry policy of each configured source. It is safe for concurrent
// use.
type Sources struct {
	config   *config.Config
	byConfig map[*config.Source]scheduler.Source
	Guards   []*retry.Breaker // the circuit breakers of all sources

	businesses sync.Map // has a key for each known business topic
}

// NewSources builds the rules, retry policy and circuit breaker of each configured source.
func NewSources(c *config.Config) (*Sources, error) {
	s := &Sources{config: c, byConfig: map[*config.Source]scheduler.Source{}}
	mask := mask.New(c.DeadLetters.Mask)
	for i := range c.Sources {
		src := &c.Sources[i]
		source := scheduler.Source{Rules: s.rules(src), Carry: src.CarriesAll(), NamesPerKey: src.Names != "partition", Mask: mask}
		source.TenantHeader = c.Targets.TenantHeader
		source.DueOrder = src.KeepsDueOrder()
		source.CarryAuto = src.CarriesAuto()
		var policy retry.Policy
		if src.Retry != nil {
			p, err := newPolicy(src.Retry)
			if err != nil {
				return nil, fmt.Errorf("sources[%d].retry: %w", i, err)
			}
			source.Policy = p
			source.Attempts = p.MaxAttempts
			policy = *p
			if err := s.addBreaker(&source, &src.Retry.Outage); err != nil {
				return nil, fmt.Errorf("sources[%d].retry.outage: %w", i, err)
			}
		}
		source.Fingerprint = fingerprint(c, src, policy)
		s.byConfig[src] = source
	}
	s.addConfigured()
	return s, nil
}

func (s *Sources) addBreaker(source *scheduler.Source, o *config.Outage) error {
	if o.Share == 0 {
		return nil
	}
	g, err := retry.NewBreaker(retry.Rules{Share: o.Share, Samples: o.Samples, Window: o.Window})
	if err != nil {
		return err
	}
	source.Guard = g
	source.CatchUp = o.CatchUp
	s.Guards = append(s.Guards, g)
	return nil
}

func newPolicy(r *config.Retry) (*retry.Policy, error) {
	return retry.New(retry.Policy{
		Steps: r.Steps, Initial: r.Initial, Multiplier: r.Multiplier, MaxInterval: r.MaxInterval,
		Jitter: r.Jitter, MaxAttempts: r.Attempts(), MaxAge: r.MaxAge,
	})
}

func (s *Sources) rules(src *config.Source) *delay.Rules {
	targets := s.config.TargetsOf(src)
	dialect, _ := delay.DialectNamed(src.Dialect) // Package config has validated the name.
	return &delay.Rules{
		Delay: src.Delay, HasDelay: src.Delay > 0 || len(src.Ladder) > 0, OriginTime: src.Base == "origin-time", MaxDelay: src.MaxDelay,
		BusinessTopic: src.BusinessTopic, Ladder: src.LadderDelays(),
		MaxLateness: src.MaxLateness, Allow: targets.Allow, Deny: targets.Deny,
		AllowSources: s.config.Targets.AllowSources, MaxHops: s.config.Targets.MaxHops,
		IsSource: s.IsSource, Retry: src.Retry != nil, AcceptBare: src.Retry != nil && src.Retry.AcceptBare,
		DeadLetterTopic: src.DeadLetterTopic, KeepSchedulingHeaders: s.config.Forward.KeepSchedulingHeaders,
		Dialect: dialect, Integers: delay.IntegersNamed(cmp.Or(src.Integers, "auto")), SourceTimestamp: s.config.Forward.Timestamp == "source",
		Partitioner: delay.PartitionerNamed(s.config.Forward.Partitioner),
	}
}

// DetectsPartitioners reports whether forward.partitioner is auto.
func DetectsPartitioners(c *config.Config) bool {
	return cmp.Or(c.Forward.Partitioner, "auto") == "auto"
}

// Rules returns the rules of all sources, in no order.
func (s *Sources) Rules() (all []*delay.Rules) {
	for _, source := range s.byConfig {
		all = append(all, source.Rules)
	}
	return all
}

// IsSource reports whether the scheduler reads a topic.
func (s *Sources) IsSource(topic string) bool {
	_, ok := s.config.SourceFor(topic)
	return ok
}

// Locate returns the business topic that a topic belongs to, and its role there.
func (s *Sources) Locate(topic string) (string, delay.Role) { return s.config.Locate(topic) }

// Of returns the rules and retry policy of a source topic. Any other topic gets empty rules, which reject
// every record.
func (s *Sources) Of(topic string) scheduler.Source {
	if src, ok := s.config.SourceFor(topic); ok {
		source := s.byConfig[src]
		source.Candidate = !s.config.Names(topic)
		return source
	}
	return scheduler.Source{Rules: &delay.Rules{}, NamesPerKey: s.config.NameScope != "partition"}
}

// fingerprint hashes a source's settings, so that a commit can record which configuration it was written under.
// The lower 32 bits hash the settings that decide due times and targets. The upper 32 bits hash the settings that
// make a record invalid. Those include the list of all sources, because a source topic is not a valid target.
func fingerprint(c *config.Config, src *config.Source, policy retry.Policy) uint64 {
	dues := fnv.New32a()
	refusals := fnv.New32a()
	fmt.Fprintf(dues, "%v|%v|%+v", src.Delay, src.Base, policy)
	if src.BusinessTopic != "" { // Hash this only if it is set, so that older commits' fingerprints stay valid.
		fmt.Fprintf(dues, "|%q|%v", src.BusinessTopic, src.LadderDelays())
	}
	// auto hashes like big-endian, so that older fingerprints stay valid. Commits say from which offset it refuses more.
	if order := delay.IntegersNamed(src.Integers); order == delay.LittleEndian || order == delay.TextOnly {
		fmt.Fprintf(dues, "|integers %d", order)
	}
	fmt.Fprintf(refusals, "%v|%+v|%v|%v|%v", src.MaxDelay, comparedTargets(c, src),
		c.Targets.AllowSources, c.Targets.MaxHops, src.Retry != nil && src.Retry.AcceptBare)
	for i := range c.Sources {
		fmt.Fprintf(refusals, "|%q|%q", c.Sources[i].Topics, c.Sources[i].DeadLetterTopic)
	}
	return uint64(refusals.Sum32())<<32 | uint64(dues.Sum32())
}

// comparedTargets returns a source's allowed and denied targets, for the configuration hash that commits store. It ignores
// progress.topic, because a hash that changed with that name would make a restart dead-letter invalid records a second time.
func comparedTargets(c *config.Config, src *config.Source) config.TargetRules {
	unnamed := *c
	unnamed.Progress.Topic = ""
	return unnamed.TargetsOf(src)
}
