package state

import (
	"errors"

	"delay-scheduler/delay"
)

// maxCount is the highest count or time in a Claim. It is the highest rate, and more milliseconds than the longest window has.
const maxCount = 1_000_000_000

// Limits is the part of a Report with which a process shares the rate limits. By writing it, a member gives up its equal
// part of every limit, and keeps only what it claims. Release 0.2.0 ignores it.
type Limits struct {
	Process  string           `json:"process"`        // random, and new at each start
	Seat     string           `json:"seat,omitempty"` // the member's instance id, or else its member id; empty for a guest
	Sequence int64            `json:"seq"`            // counts the process's reports
	Claims   map[string]Claim `json:"claims,omitempty"`
}

// Claim describes a process's use of one target's limit. All counts are records in the limit's window.
type Claim struct {
	Count int `json:"count,omitempty"` // the most that the process will have once it sends again
	Need  int `json:"need,omitempty"`  // what it has, and what waits
	// Over is how many more than Count it has now. They have left the window after OverMillis.
	Over       int   `json:"over,omitempty"`
	OverMillis int64 `json:"over_ms,omitempty"`
	// Ticket is the state topic's offset at which the process began to wait for its turn, or 0 if nothing waits.
	Ticket int64 `json:"ticket,omitempty"`
}

func (l *Limits) validate() error {
	if l == nil {
		return nil
	}
	if l.Process == "" || len(l.Process) > MaxText || len(l.Seat) > MaxText || len(l.Claims) > MaxDemands {
		return errors.New("the report has no valid process id, or too many claims")
	}
	for target, c := range l.Claims {
		count, need, over := int64(c.Count), int64(c.Need), int64(c.Over)
		if !delay.ValidTopic(target) || min(count, need, over, c.OverMillis, c.Ticket) < 0 || max(count, need, over, c.OverMillis) > maxCount {
			return errors.New("the report has an invalid claim")
		}
	}
	return nil
}
