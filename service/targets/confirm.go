package targets

import (
	"context"
	"errors"
	"slices"
	"time"

	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

// confirmPoll is how often the group's members are listed while waiting for them to confirm a pause, to notice any that left.
const confirmPoll = 500 * time.Millisecond

// confirm waits until every member has reported that it applied the written pause or resume, or until ctx ends. It is
// enough to list the members after the write: a member that starts later reads the change before it sends anything.
func (s *Service) confirm(ctx context.Context, reader *state.Reader, written state.Entry, c *Change) {
	confirmed := map[string]bool{}
	reverted := false
	note := func(e state.Entry) {
		switch {
		case e.Report != nil && e.Report.Applied > written.Offset:
			confirmed[e.Report.Member] = true
		case e.Target == written.Target && e.Offset > written.Offset:
			reverted = (e.Pause == nil) != (written.Pause == nil)
		}
	}
	var err error
	for err == nil && ctx.Err() == nil && !c.InEffect && !reverted {
		err = s.countConfirmed(ctx, confirmed, written, c)
		if err != nil || c.InEffect {
			break
		}
		poll, cancel := context.WithTimeout(ctx, confirmPoll)
		for known := len(confirmed); err == nil && len(confirmed) == known; {
			err = reader.Next(poll, note)
		}
		if poll.Err() != nil {
			err = nil
		}
		cancel()
	}
	switch {
	case reverted:
		c.Warnings = append(c.Warnings, "someone else has since reversed this change: see scheduler targets list")
	case err != nil && (ctx.Err() == nil || errors.Is(err, inspect.ErrRebalancing) || c.Unconfirmed == nil):
		c.Warnings = append(c.Warnings, "the members' confirmations are unknown: "+err.Error())
	}
}

// countConfirmed updates c with the group's members that have and have not confirmed. A member that ignores
// such pauses never confirms one, and need not confirm a resume.
func (s *Service) countConfirmed(ctx context.Context, confirmed map[string]bool, written state.Entry, c *Change) error {
	group, err := inspect.StableGroup(ctx, s.topic.Admin, s.config.Group.ID)
	if err != nil {
		return err
	}
	c.Confirmed = 0
	c.Unconfirmed = nil
	for _, m := range group.Members {
		obeys := m.Subscription.Upgraded
		if written.IsTenant() {
			_, obeys = setup.AnnouncedTenants(m.Subscription.Rules, s.config)
		}
		if written.Pause == nil && !obeys || confirmed[m.ID] && obeys {
			c.Confirmed++
		} else {
			c.Unconfirmed = append(c.Unconfirmed, m.Name())
		}
	}
	slices.Sort(c.Unconfirmed)
	c.InEffect = c.Unconfirmed == nil
	if group.State == "" || group.State == "Dead" {
		c.Warnings = append(c.Warnings, "the group "+s.config.Group.ID+" does not exist yet: check group.id")
	}
	return nil
}
