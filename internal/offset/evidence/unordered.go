package evidence

import (
	"fmt"

	"delay-scheduler/internal/offset"
)

// Unordered has commits that describe their records by due time, and do not show which of them is further. Only the records can.
type Unordered struct {
	Own    *offset.Set
	Others []GroupCommit
}

// GroupCommit is a scheduler group's decoded commit.
type GroupCommit struct {
	Group string
	Set   *offset.Set
}

// Reached returns the offset from which no other group has completed a record.
func (u *Unordered) Reached() (reached int64) {
	for _, o := range u.Others {
		reached = max(reached, o.Set.Reached())
	}
	return reached
}

// WhyContinued is the cause of a hold for which a group's commit or a record is the proof.
func WhyContinued(group string) string {
	return fmt.Sprintf("scheduler group %q has continued since this group's commit", group)
}

// unordered returns nil unless other groups may be ahead of our commit, and the records can tell that of each.
func (s *situation) unordered() *Unordered {
	ahead := s.ahead()
	if len(ahead) == 0 {
		return nil
	}
	u := &Unordered{Own: s.ownSet()}
	for _, o := range ahead {
		if o.leadOver(s.own, u.Own) != leadInRecords {
			return nil
		}
		u.Others = append(u.Others, GroupCommit{Group: o.group, Set: o.set})
	}
	return u
}
