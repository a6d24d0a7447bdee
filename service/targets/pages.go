package targets

import (
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/service/cluster/state"
)

// A record of the state topic has room for the claims of state.MaxClaims targets. A process with more targets writes its report
// as several records (pages). To the others, each page is a process of its own on the same seat.

const (
	// maxPages bounds the traffic: a full page has about 60 kB, and is written five times a second.
	maxPages = 4
	// pageSeparator stands between the process id and the number of each page but the first.
	pageSeparator = "/"
)

// pageSizes counts the targets on each page. A target stays on its page, because a move would hide its claim for a moment.
type pageSizes [maxPages]int

// add counts a target on the first page with room, and returns that page.
func (s *pageSizes) add() (page int) {
	page = slices.IndexFunc(s[:], func(n int) bool { return n < state.MaxClaims })
	s[page]++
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
		page := &state.Limits{Process: l.process, Sequence: l.sequence, Claims: map[string]state.Claim{}, Role: role, Promoted: promoted}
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
