package preflight

import (
	"cmp"
	"fmt"
	"strconv"
	"time"
)

// IDSessionTimeout is the ID of the finding about whether the brokers allow group.session_timeout.
const IDSessionTimeout = "session_timeout"

const (
	keyMinSession = "group.min.session.timeout.ms"
	keyMaxSession = "group.max.session.timeout.ms"
)

// SessionSettings lists the broker settings that limit group.session_timeout.
func SessionSettings() []string { return []string{keyMinSession, keyMaxSession} }

// sessionTimeout checks every broker's limits, because any broker may become the group's coordinator.
func (j *judge) sessionTimeout() {
	const subject = "group.session_timeout"
	ours := j.Settings.SessionTimeout
	fail := func(b Broker, key string, limit time.Duration, change string) {
		j.add(IDSessionTimeout, Fail, subject,
			fmt.Sprintf("it is %v, and %s has %s=%d: no scheduler can join a group there, so nothing is sent", ours, b.name(), key, limit.Milliseconds()),
			fmt.Sprintf("%s %s to %v, or change %s on the brokers", change, subject, limit, key))
	}
	unknown := ""
	for _, b := range j.Brokers {
		least, hasLeast := b.duration(keyMinSession)
		most, hasMost := b.duration(keyMaxSession)
		switch {
		case hasLeast && ours < least:
			fail(b, keyMinSession, least, "raise")
			return
		case hasMost && ours > most:
			fail(b, keyMaxSession, most, "lower")
			return
		case !hasLeast || !hasMost:
			unknown = cmp.Or(b.Err, b.ConfigsErr, b.name()+" does not report them")
		}
	}
	if unknown == "" || j.Settings.Joined {
		j.add(IDSessionTimeout, Pass, subject, fmt.Sprintf("the brokers allow %v", ours), "")
		return
	}
	j.add(IDSessionTimeout, Unknown, subject, "the brokers' limits for it cannot be read: "+unknown,
		fmt.Sprintf("make sure that %v is within %s and %s; if it is not, a scheduler's /readyz says so", ours, keyMinSession, keyMaxSession))
}

// duration returns a setting that is in milliseconds.
func (b Broker) duration(key string) (d time.Duration, known bool) {
	ms, err := strconv.ParseInt(b.Configs[key], 10, 32)
	return time.Duration(ms) * time.Millisecond, err == nil
}
