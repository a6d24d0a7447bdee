package deadletter

import (
	"context"
	"time"

	"delay-scheduler/delay"
)

// Browser answers the bounded queries of a user interface. The store implements it, and so does a
// Desk on that store.
type Browser interface {
	// Backlog counts the open incidents of each dead-letter topic that has incidents, by name.
	Backlog(ctx context.Context) ([]Backlog, error)
	// GroupPage returns one page of error groups with their trends.
	GroupPage(ctx context.Context, q GroupQuery) (GroupPage, error)
	// Snapshot returns a value for Filter.Snapshot that stands for the incidents stored so far.
	Snapshot(ctx context.Context) (string, error)
	// Outcomes lists the latest replays that selected an incident, newest first.
	Outcomes(ctx context.Context, p delay.Position, limit int) ([]Outcome, error)
	// Decisions lists changes and silences, newest first. An empty group means all groups.
	Decisions(ctx context.Context, group GroupID, offset, limit int) ([]Decision, error)
}

// Backlog is what waits for an operator in one dead-letter topic.
type Backlog struct {
	Topic  string
	Open   int64 // incidents
	Groups int64 // error groups with open incidents
}

// GroupOrder is the order of a GroupPage.
type GroupOrder string

// The orders, all descending.
const (
	ByOpen  GroupOrder = "open" // the default
	ByLast  GroupOrder = "last"
	ByFirst GroupOrder = "first"
)

// GroupQuery selects a page of error groups.
type GroupQuery struct {
	// Filter selects groups as in Register.Groups, but its Text is searched only in each group's
	// class, pattern and sample. Searching all incidents for a common text takes seconds.
	Filter        Filter
	States        []GroupState // nil: all
	Order         GroupOrder
	Offset, Limit int
}

// TrendHours is the length of a trend.
const TrendHours = 24

// GroupPage is the answer to a GroupQuery.
type GroupPage struct {
	Groups []GroupTrend
	// Total and Open count the groups and their open incidents on all pages.
	Total, Open int64
	// Start is when the trends begin. Their last hour is the current one.
	Start time.Time
}

// GroupTrend is an error group with its incidents in each hour, oldest first.
type GroupTrend struct {
	Group
	Hours [TrendHours]int64
}

// Outcome is what one replay did with an incident. If neither Sent nor Skipped is set, it is pending.
type Outcome struct {
	Replay        Replay
	Sent, Skipped bool
	DiedAgain     bool
	// Successor is the dead letter that the record then became, if that is still stored.
	Successor delay.Position
}

// Silenced is the Action of a Decision that Register.Silence made. Register.Change rejects it.
const Silenced Action = "silence"

// Decision is a change or a silence that had an effect. It expires like an incident.
type Decision struct {
	At       time.Time
	Action   Action
	By, Note string
	Changed  Changed
	// Group is one of the error groups that it affected, with its topic.
	Group GroupID
	Topic string
}

var _ Browser = (*storeDesk)(nil)

// browse calls ask if the store is a Browser.
func browse[T any](d *storeDesk, ask func(Browser) (T, error)) (none T, _ error) {
	if b, ok := d.store.(Browser); ok {
		return ask(b)
	}
	return none, ErrNoStore
}

// Backlog implements Browser.
func (d *storeDesk) Backlog(ctx context.Context) ([]Backlog, error) {
	return browse(d, func(b Browser) ([]Backlog, error) { return b.Backlog(ctx) })
}

// GroupPage implements Browser. It masks as Groups does.
func (d *storeDesk) GroupPage(ctx context.Context, q GroupQuery) (GroupPage, error) {
	page, err := browse(d, func(b Browser) (GroupPage, error) { return b.GroupPage(ctx, q) })
	for n := range page.Groups {
		d.maskGroup(&page.Groups[n].Group)
	}
	return page, err
}

// Snapshot implements Browser.
func (d *storeDesk) Snapshot(ctx context.Context) (string, error) {
	return browse(d, func(b Browser) (string, error) { return b.Snapshot(ctx) })
}

// Outcomes implements Browser.
func (d *storeDesk) Outcomes(ctx context.Context, p delay.Position, limit int) ([]Outcome, error) {
	return browse(d, func(b Browser) ([]Outcome, error) { return b.Outcomes(ctx, p, limit) })
}

// Decisions implements Browser.
func (d *storeDesk) Decisions(ctx context.Context, group GroupID, offset, limit int) ([]Decision, error) {
	return browse(d, func(b Browser) ([]Decision, error) { return b.Decisions(ctx, group, offset, limit) })
}
