package preflight

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Judge runs all checks on the facts and returns the findings, worst first.
func Judge(f Facts) []Finding {
	j := &judge{Facts: f}
	j.http()
	if f.Unreachable != "" {
		j.unreachable()
		j.memory()
		return sorted(j.findings)
	}
	j.brokers()
	j.versions()
	j.unfinished()
	if f.Unchecked != nil && f.Topics == nil {
		j.memory()
		return sorted(j.findings)
	}
	j.topicIDs()
	j.patterns()
	j.mirrors()
	j.retryReaders()
	for i := range j.Sources {
		j.source(&j.Sources[i])
		j.placement(&j.Sources[i])
		j.pendingRules(&j.Sources[i])
	}
	j.deadLetters()
	j.sizeLimits()
	j.targets()
	j.partitioners()
	j.redeliveries()
	j.stateTopic()
	j.previousPauses()
	j.progressTopic()
	j.statusTopic()
	j.schedules()
	j.offsets()
	j.transactions()
	j.access()
	j.allowed()
	j.clock()
	j.group()
	j.sessionTimeout()
	j.findings = append(j.findings, f.Group.Unassigned()...)
	j.otherGroups()
	j.commits()
	j.progressCommits()
	j.changedRules()
	j.startPositions()
	j.starts()
	j.memory()
	return sorted(j.findings)
}

type judge struct {
	Facts
	findings []Finding
	// lasting says that the caller reports only differences that outlast a rollout.
	lasting bool
}

func (j *judge) add(id string, s Severity, subject, found, do string) {
	j.findings = append(j.findings, Finding{ID: id, Severity: s, Subject: subject, Found: found, Do: do})
}

func (j *judge) unfinished() {
	if len(j.Unchecked) > 0 {
		j.add(IDUnfinished, Warn, "check", "the time ran out, so these are not checked, or only in part: "+strings.Join(j.Unchecked, "; "),
			"run scheduler check with a longer --timeout, and look for slow or throttling brokers")
	}
}

func (j *judge) brokers() {
	for _, b := range j.Brokers {
		subject := b.name()
		if b.Err == "" {
			j.add(IDBrokers, Pass, subject, "the broker is reachable at its advertised address", "")
			continue
		}
		j.add(IDBrokers, Fail, subject, "the broker cannot be reached at its advertised address: "+b.Err,
			"start the broker, or set its advertised.listeners to an address that works from here; kafka.brokers alone is not enough")
	}
}

func (b Broker) name() string { return fmt.Sprintf("broker %d (%s)", b.ID, b.Addr) }

func (j *judge) versions() {
	for _, b := range j.Brokers {
		switch {
		case b.Err != "": // judge.brokers has reported the unreachable broker
		case b.RequestsErr != "":
			j.add(IDVersions, Unknown, b.name(), "the supported API versions cannot be read: "+b.RequestsErr, "make sure that it is Kafka 2.8 or later")
		default:
			j.requests(b)
		}
	}
}

func (j *judge) requests(b Broker) {
	var bad []string
	for _, r := range b.Requests {
		switch {
		case !r.Offered:
			bad = append(bad, r.Name+" is not supported")
		case r.Most < r.Need:
			bad = append(bad, fmt.Sprintf("%s is supported up to version %d, but the scheduler needs %d", r.Name, r.Most, r.Need))
		case r.Lowest > r.Speak:
			bad = append(bad, fmt.Sprintf("%s requires version %d, but the scheduler supports up to %d", r.Name, r.Lowest, r.Speak))
		}
	}
	if len(bad) > 0 {
		j.add(IDVersions, Fail, b.name(), strings.Join(bad, ", "), "use Kafka 2.8 or later, and a scheduler version that supports it")
		return
	}
	j.add(IDVersions, Pass, b.name(), fmt.Sprintf("all %d required APIs have a compatible version", len(b.Requests)), "")
}

func (j *judge) patterns() {
	total := 0
	for _, p := range j.Patterns {
		total += len(p.Topics)
		switch {
		case len(p.Topics) > 0:
			j.add(IDSources, Pass, p.Path, fmt.Sprintf("%s matches %s", p.Pattern, listNames(p.Topics)), "")
		case !strings.ContainsAny(p.Pattern, "*?"):
			j.add(IDSources, Warn, p.Path, fmt.Sprintf("there is no topic %s, or access is denied", p.Pattern), "create it (scheduler topics create), or grant DESCRIBE on it")
		}
	}
	if total == 0 {
		j.add(IDSources, Warn, "sources", "no topic matches: nothing is read until there is one",
			"create one (scheduler topics create --topic orders --partitions 12 --replication 3), or grant READ on it: brokers hide topics without DESCRIBE")
	}
}

// offsets checks that the brokers keep commits long enough (offsets.retention.minutes).
func (j *judge) offsets() {
	const key = keyOffsetsRetention
	for _, b := range j.Brokers {
		if b.Err != "" {
			continue
		}
		minutes, err := strconv.ParseInt(b.Configs[key], 10, 64)
		switch {
		case b.ConfigsErr != "":
			j.add(IDOffsets, Unknown, b.name(), key+" cannot be read: "+b.ConfigsErr, j.toReadConfigs("grant DESCRIBE_CONFIGS on the cluster, or make sure that it is 7 days or more"))
			continue
		case err != nil:
			j.add(IDOffsets, Unknown, b.name(), "the broker does not report "+key, "make sure that it is 7 days or more")
			continue
		}
		j.keptFor(b, key, ofMinutes(minutes))
	}
}

// ofMinutes converts offsets.retention.minutes to a Duration, capped at a century so that it cannot overflow.
func ofMinutes(n int64) time.Duration {
	return time.Duration(min(n, int64(century/time.Minute))) * time.Minute
}

func (j *judge) keptFor(b Broker, key string, kept time.Duration) {
	// A commit must not expire before the next one, which follows within a third of the session timeout. This matters
	// for brokers older than 2.1, which expire commits even while the group has members.
	every := j.Settings.SessionTimeout / 3
	do := "raise " + key + " to 10080 (7 days) or more"
	switch {
	case kept <= 3*every:
		j.add(IDOffsets, Fail, b.name(), fmt.Sprintf("commits are kept for %s and made every %s: a commit may expire before the next one", Long(kept), Long(every)), do)
	case kept < 24*time.Hour:
		j.add(IDOffsets, Warn, b.name(), fmt.Sprintf("commits are kept for %s: a stop of that length loses them, and overdue records may then be held", Long(kept)), do)
	default:
		j.add(IDOffsets, Pass, b.name(), fmt.Sprintf("commits are kept for %s after a stop", Long(kept)), "")
	}
}

func (j *judge) clock() {
	var newest time.Time
	var of string
	for _, s := range j.Sources {
		if s.Newest.After(newest) {
			newest = s.Newest
			of = s.Name
		}
	}
	const fresh = time.Minute
	ahead := newest.Sub(j.Now)
	switch {
	case newest.IsZero() || -ahead > fresh:
		j.add(IDClock, Unknown, "clock", "no partition with pending records has a broker timestamp from the last minute, so the local clock cannot be compared with the brokers'",
			"keep the clocks synchronised (NTP); write a record with a long delay to a source with LogAppendTime and check again")
	case ahead > j.Settings.MaxSkew:
		j.add(IDClock, Fail, "clock", fmt.Sprintf("this machine's clock is behind the brokers' by %s or more (newest record of %s; clock.max_skew %s): records are delivered late", Long(ahead), of, Long(j.Settings.MaxSkew)),
			"synchronise the clocks (NTP)")
	case ahead > 0:
		j.add(IDClock, Pass, "clock", fmt.Sprintf("this machine's clock is behind the brokers' by %s at least, within clock.max_skew", Long(ahead)), "")
	default:
		j.add(IDClock, Pass, "clock", fmt.Sprintf("this machine's clock is not behind the brokers', and ahead of them by %s at most", Long(-ahead)), "")
	}
}
