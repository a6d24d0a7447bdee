package state

import (
	"errors"
	"strings"
)

// maxCount is the upper bound of the numbers in a Claim. It equals the highest allowed rate, and exceeds the
// longest window in milliseconds.
const maxCount = 1_000_000_000

// Limits is the part of a Report in which a process requests shares of the rate limits. By writing it, a member
// gives up its default share of every limit (the limit divided by the number of members), and keeps only what it
// requests.
type Limits struct {
	Process  string           `json:"process"`        // random, and new at each start
	Seat     string           `json:"seat,omitempty"` // the member's instance id, or else its member id; empty for a non-member
	Sequence int64            `json:"seq"`            // increases by one with each report of the process
	Claims   map[string]Claim `json:"claims,omitempty"`
	// Tenants has the claims for tenants' rates, by TOPIC/TENANT. Release 1.1.0 would refuse such a key in Claims.
	Tenants map[string]Claim `json:"tenants,omitempty"`
	// Alone claims the whole rate of every tenant whose window is at most two seconds.
	Alone bool `json:"alone,omitempty"`
	Role  Role `json:"role,omitempty"`
	// Owners is the number by which a process with RoleOwner divides the limits, or 0 if the report does not say.
	Owners int `json:"owners,omitempty"`
	// Promoted marks the first report of a process that has been a standby for a while, and so has not just replaced another.
	Promoted bool `json:"promoted,omitempty"`
}

// Role says how many records a process may have in flight if its reports stop. Any other value than these, such as
// "member" or none, means each limit divided by all members. Only stored reports have those.
type Role string

// The roles of a process.
const (
	RoleOwner   Role = "owner"   // each limit divided by the members that have partitions
	RoleStandby Role = "standby" // none
)

// Claim is a process's request for a share of one target's or tenant's rate limit. Counts are records in the limit's sliding
// time window.
type Claim struct {
	Count int `json:"count,omitempty"` // the requested share: the most records that the process may have in the time window
	Need  int `json:"need,omitempty"`  // the process's records in the time window, plus those waiting to be sent
	// Over is how many records the process has already sent beyond Count. They stop counting against the limit after OverMillis.
	Over       int   `json:"over,omitempty"`
	OverMillis int64 `json:"over_ms,omitempty"`
	// Ticket is the process's place in line if there are more waiting processes than records per window; the lowest goes first.
	// It is the state topic's offset when the process began to wait, or 0 if nothing waits.
	Ticket int64 `json:"ticket,omitempty"`
}

// Claim returns the claim for a topic or a TOPIC/TENANT.
func (l *Limits) Claim(name string) Claim {
	if strings.Contains(name, "/") {
		return l.Tenants[name]
	}
	return l.Claims[name]
}

// SetClaim sets the claim for a topic or a TOPIC/TENANT. The maps must not be nil.
func (l *Limits) SetClaim(name string, c Claim) {
	if strings.Contains(name, "/") {
		l.Tenants[name] = c
		return
	}
	l.Claims[name] = c
}

// AllClaims yields the claims for topics and for tenants.
func (l *Limits) AllClaims(yield func(string, Claim) bool) {
	for _, claims := range []map[string]Claim{l.Claims, l.Tenants} {
		for name, c := range claims {
			if !yield(name, c) {
				return
			}
		}
	}
}

func (l *Limits) validate() error {
	if l == nil {
		return nil
	}
	if l.Process == "" || len(l.Process) > MaxText || len(l.Seat) > MaxText || len(l.Claims)+len(l.Tenants) > MaxClaims {
		return errors.New("the report has no valid process id, or too many claims")
	}
	for name, c := range l.AllClaims {
		count := int64(c.Count)
		need := int64(c.Need)
		over := int64(c.Over)
		if !ValidTarget(name) || min(count, need, over, c.OverMillis, c.Ticket) < 0 || max(count, need, over, c.OverMillis) > maxCount {
			return errors.New("the report has an invalid claim")
		}
	}
	return nil
}
