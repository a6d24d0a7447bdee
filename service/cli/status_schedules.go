package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/service/schedules/manage"
	"delay-scheduler/service/schedules/runner"
	"delay-scheduler/service/verdict"
)

const (
	// namedSchedules is how many schedules a problem names.
	namedSchedules = 5
	// namingTimeout bounds one reading of the schedule topics.
	namingTimeout = 10 * time.Second
	// namesKept is how long --watch shows the names that it has read.
	namesKept = 30 * time.Second
)

// scheduleStates maps a degraded reason to the schedules that cause it.
var scheduleStates = map[string]string{runner.ReasonInvalid: manage.Invalid, runner.ReasonSuspect: manage.Suspect}

// scheduleNamer names the invalid and suspect schedules in a status. The members only count them, because a name is a record key.
type scheduleNamer struct {
	config *config.Config
	lists  map[string]*manage.Listing // by state; nil if the topics could not be read
	read   time.Time
}

// name replaces the counts in d's problems with names. Without access to the schedule topics, the counts stay.
func (n *scheduleNamer) name(ctx context.Context, d *verdict.Document) {
	if time.Since(n.read) > namesKept {
		n.lists = map[string]*manage.Listing{}
		n.read = time.Now()
	}
	for i := range d.Problems {
		p := &d.Problems[i]
		state, ok := scheduleStates[p.Reason]
		if !ok {
			continue
		}
		list, known := n.lists[state]
		if !known {
			list = n.list(ctx, state, p.Parts)
			n.lists[state] = list
		}
		if list == nil || list.Matched == 0 {
			continue
		}
		p.Parts = nil
		for _, s := range list.Schedules {
			p.Parts = append(p.Parts, verdict.Part{Subject: s.Topic, Detail: s.Complaint()})
		}
		p.More = list.Matched - len(list.Schedules)
	}
}

// list reads the configured schedule topics. Without a configuration file, it reads those that the members report.
func (n *scheduleNamer) list(ctx context.Context, state string, reported []verdict.Part) *manage.Listing {
	c := *n.config
	c.Schedules.Topics = slices.Clone(c.Schedules.Topics)
	for _, part := range reported {
		topic, _, _ := strings.Cut(part.Subject, "/")
		c.Schedules.Topics = append(c.Schedules.Topics, topic)
	}
	ctx, cancel := context.WithTimeout(ctx, namingTimeout)
	defer cancel()
	list, err := manage.ListOnce(ctx, &c, manage.Query{States: []string{state}, Limit: namedSchedules})
	if err != nil {
		return nil
	}
	return list
}
