package deadletter

import (
	"context"
	"time"

	"delay-scheduler/delay"
)

// Browser answers the console's paged queries. The incident store implements it, as does the result of NewOperations.
type Browser interface {
	// Backlog counts the open incidents of each dead-letter topic that has incidents, sorted by topic.
	Backlog(ctx context.Context) ([]Backlog, error)
	// GroupPage returns one page of error groups with their hourly counts.
	GroupPage(ctx context.Context, q GroupQuery) (GroupPage, error)
	// Snapshot returns a token that marks which incidents are stored now. A query with the token in Filter.Snapshot
	// ignores incidents that are stored later.
	Snapshot(ctx context.Context) (string, error)
	// Outcomes lists what the latest replays did with the dead letter at p, newest first.
	Outcomes(ctx context.Context, p delay.Position, limit int) ([]Outcome, error)
	// ReplaysWith returns those of the given replay ids that selected a dead letter of an error group. It looks at the first
	// 10,000 dead letters of each replay.
	ReplaysWith(ctx context.Context, group GroupID, replays []string) ([]string, error)
	// Decisions lists operators' state changes and silences, newest first. An empty group means all error
	// groups.
	Decisions(ctx context.Context, group GroupID, offset, limit int) ([]Decision, error)
}

// Backlog counts the unhandled dead letters of one dead-letter topic.
type Backlog struct {
	Topic  string
	Open   int64 // open incidents
	Groups int64 // error groups with open incidents
}

// GroupOrder is the sort order of a page of error groups.
type GroupOrder string

// The sort orders, all descending: by open incidents, by last occurrence and by first occurrence.
const (
	ByOpen  GroupOrder = "open" // the default
	ByLast  GroupOrder = "last"
	ByFirst GroupOrder = "first"
)

// GroupQuery selects a page of error groups.
type GroupQuery struct {
	// Filter selects the error groups that have a matching incident. Filter.Text is searched only in each group's class,
	// message pattern and sample message, because searching every incident would take seconds.
	Filter        Filter
	States        []GroupState // only error groups in these states; nil: all
	Order         GroupOrder
	Offset, Limit int
}

// TrendHours is the number of hourly counts in a GroupTrend.
const TrendHours = 24

// GroupPage is the answer to a GroupQuery.
type GroupPage struct {
	Groups []GroupTrend
	// Total and Open count the groups and their open incidents on all pages.
	Total, Open int64
	// Unsearched counts the groups that Filter.Text leaves out because their headings are withheld.
	Unsearched int64
	// Start is when the first hour of GroupTrend.Hours begins. The last hour is the current one.
	Start time.Time
}

// GroupTrend is an error group with its number of incidents in each recent hour, oldest hour first.
type GroupTrend struct {
	Group
	Hours [TrendHours]int64
}

// Outcome is what one replay did with a dead letter. If neither Sent nor Skipped is set, the replay has yet to
// handle that dead letter.
type Outcome struct {
	Replay        Replay
	Sent, Skipped bool
	DiedAgain     bool
	// Successor is the position of the new dead letter, if the replayed record failed again and that dead letter is still stored.
	Successor delay.Position
}

// Silenced is the Action that the audit trail shows when an operator silenced alerts. Querier.Change does not accept it.
const Silenced Action = "silence"

// Decision is an entry in the audit trail: an operator changed the state of incidents or error groups, or silenced
// their alerts. A request that changed nothing is not recorded. Entries have the same retention as incidents.
type Decision struct {
	At       time.Time
	Action   Action
	By, Note string
	Changed  Changed
	// Group is one of the affected error groups, and Topic is its dead-letter topic.
	Group GroupID
	Topic string
}

// GroupPage implements Browser. It masks sensitive values in each group's sample and pattern.
func (d *storeOperations) GroupPage(ctx context.Context, q GroupQuery) (GroupPage, error) {
	if q.Filter.HasContent() {
		return GroupPage{}, errContentGroups
	}
	page, err := d.store.GroupPage(ctx, q)
	for n := range page.Groups {
		maskGroup(d.mask, &page.Groups[n].Group)
	}
	return page, err
}

// Outcomes implements Browser.
func (d *storeOperations) Outcomes(ctx context.Context, p delay.Position, limit int) ([]Outcome, error) {
	all, err := d.store.Outcomes(ctx, p, limit)
	for n := range all {
		all[n].Replay = d.maskReplay(all[n].Replay)
	}
	return all, err
}
