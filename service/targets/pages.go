package targets

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/service/cluster/state"
)

// A record of the state topic has room for the claims of state.MaxClaims targets. A process with more targets writes its report
// as several records (pages). To the others, each page is a process of its own on the same seat.

const (
	// targetPages and tenantPages bound the traffic: a full page has about 60 kB, and is written five times a second. Targets and
	// tenants share the pages, so that a few of each need only one.
	targetPages = 4
	tenantPages = 12
	maxPages    = targetPages + tenantPages
	// pageSeparator stands between the process id and the number of each page but the first.
	pageSeparator = "/"
	// slotBytes is the room that a page has for each claim's name. It holds any topic's, with its quotes.
	slotBytes = 252
)

// pageSizes counts the slots in use on each page. A claim stays on its page, because a move would hide it for a moment.
type pageSizes [maxPages]int

// slotsOf returns how many slots a claim takes. That is one, unless a tenant's name is very long.
func slotsOf(name string) int {
	quoted, _ := json.Marshal(name) // Marshal cannot fail for a string.
	return 1 + len(quoted)/slotBytes
}

// add takes slots on the first page with room, and returns that page, or -1.
func (s *pageSizes) add(slots int) (page int) {
	page = slices.IndexFunc(s[:], func(n int) bool { return n+slots <= state.MaxClaims })
	if page >= 0 {
		s[page] += slots
	}
	return page
}

// used returns how many pages a report needs.
func (s *pageSizes) used() int {
	n := maxPages
	for n > 1 && s[n-1] == 0 {
		n--
	}
	return n
}

// newPages returns the pages of this process's next report, without claims.
func (l *Limiter) newPages(role state.Role, promoted bool) []*state.Limits {
	pages := make([]*state.Limits, l.pages.used())
	for i := range pages {
		page := &state.Limits{Process: l.process, Sequence: l.sequence, Role: role, Promoted: promoted}
		page.Claims = map[string]state.Claim{}
		page.Tenants = map[string]state.Claim{}
		page.Alone = l.alone && i == 0
		if i > 0 {
			page.Process += pageSeparator + strconv.Itoa(i)
		}
		if l.seats.own >= 0 {
			page.Seat = l.seats.names[l.seats.own]
			page.Owners = l.reportedOwners
		}
		pages[i] = page
	}
	return pages
}

// isFurtherPage reports whether a process id is that of one of this process's pages, other than the first.
func (l *Limiter) isFurtherPage(process string) bool {
	return strings.HasPrefix(process, l.process+pageSeparator)
}
