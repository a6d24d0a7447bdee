package deadletter

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// How a store refuses.
var (
	// ErrMoved: somebody else has read this partition on. Its position has to be asked for
	// again.
	ErrMoved = errors.New("another process advanced the partition's read position")
	// ErrUnavailable: the store does not answer, is locked or full. What was to be written
	// is not, and it may be tried again.
	ErrUnavailable = errors.New("the incident store is not available")
	// ErrUnknown: there is no such group, incident or replay.
	ErrUnknown = errors.New("unknown")
	// ErrAmbiguous: the first digits of a group's id are those of several.
	ErrAmbiguous = errors.New("the prefix matches more than one group: give more digits")
	// ErrRunning: another replay of the same topic is running.
	ErrRunning = errors.New("another replay of this topic is running")
	// ErrRequest: whoever asks has to ask for something else, and the text says for what.
	// Everybody wraps it who refuses a filter, a change or a replay; over HTTP it is a 400.
	ErrRequest = errors.New("invalid request")
)

// Page is what was read of a partition in one go. The position moves from From to Next
// together with what is found. Next below From says that the log was cut there: incidents
// from Next on are of records that are gone, and others will have their offsets.
type Page struct {
	Log        Log
	From, Next int64 // From -1: it was never read
	Incidents  []Incident
	// Lost is how many offsets were deleted before they were read.
	Lost int64
	// History is where the partition ended when the reader started. A store keeps the first value
	// it gets: records below it arrived at an unknown time before the store followed the partition.
	History int64
	// Epoch is the leader epoch at Next, as in offset.Position.
	Epoch offset.Epoch
}

// News is what pages did to a group.
type News struct {
	Group    Group // as it is now
	Added    int64
	New      bool // it was not there before
	Reopened bool // it was resolved
}

// Intake is what the reader needs of a store.
type Intake interface {
	// Next gives the position where reading a partition goes on; -1: it was never read.
	Next(ctx context.Context, log Log) (int64, error)
	// Add writes incidents and positions in one transaction: all pages or none. A page
	// whose From is not the position that is stored gives ErrMoved. Incidents that are known
	// are left as they are.
	Add(ctx context.Context, pages []Page) ([]News, error)
	// Expire deletes up to most incidents that arrived before a time and are not taken by a
	// replay that runs, and groups that have none left, and says how many incidents.
	Expire(ctx context.Context, before time.Time, most int) (int, error)
}

// EpochIntake is an Intake that keeps Page.Epoch, so that a reader detects a truncation that
// happened while it was stopped.
type EpochIntake interface {
	// Reached is Next with its leader epoch.
	Reached(ctx context.Context, log Log) (offset.Position, error)
}

// Order is how a listing is paged: newest first, those after a cursor.
type Order struct {
	After string // the cursor of the page before; empty: from the newest
	Most  int    // 0: 100
}

// Listing is a page of incidents.
type Listing struct {
	Incidents []Incident `json:"incidents"`
	// Next is the cursor of the next page; empty: this is the last.
	Next string `json:"next,omitempty"`
}

// Action is what a person decides.
type Action string

// The actions. Each is meant for open incidents, but Reopen.
const (
	Ack     Action = "ack"     // groups: somebody is at it, so a further incident alerts nobody
	Resolve Action = "resolve" // dealt with
	Discard Action = "discard" // given up
	Reopen  Action = "reopen"  // back to open: what was replayed, resolved or discarded, or only acknowledged
)

// Change is an action on whatever a filter selects.
type Change struct {
	Action Action `json:"action"`
	Filter Filter `json:"filter"`
	By     string `json:"by"`
	Note   string `json:"note,omitempty"`
}

// Changed says how much a change has changed.
type Changed struct {
	Incidents int64 `json:"incidents"`
	Groups    int64 `json:"groups"`
}

// Register is what people ask of a store. Filter.Payload is refused: there are no payloads.
type Register interface {
	// Groups gives those with incidents that the filter selects, the ones with most open
	// incidents first. States of the filter are ignored; states nil: all.
	Groups(ctx context.Context, f Filter, states []GroupState) ([]Group, error)
	List(ctx context.Context, f Filter, o Order) (Listing, error)
	Get(ctx context.Context, p delay.Position) (Incident, error)
	Count(ctx context.Context, f Filter) (int64, error)
	Stats(ctx context.Context, f Filter) (Stats, error)
	Change(ctx context.Context, c Change) (Changed, error)
	// Silence keeps alerts about groups back until a time; the zero time ends that.
	Silence(ctx context.Context, groups []GroupID, until time.Time, by, note string) error
}

// Stats are counts of incidents by what they have in common, each from the most to the
// least, hours in order.
type Stats struct {
	Total     int64    `json:"total"`
	Open      int64    `json:"open"`
	Topics    []Tally  `json:"topics"`
	Reasons   []Tally  `json:"reasons"`
	Classes   []Tally  `json:"classes"`
	Attempts  []Tally  `json:"attempts"`
	Hours     []Tally  `json:"hours"`     // RFC 3339 of the hour's begin; those without any are left out
	Temporary float64  `json:"temporary"` // the part of them that another attempt might have helped (see Temporary)
	Advice    []string `json:"advice,omitempty"`
}

// Tally is how many incidents have something.
type Tally struct {
	Name  string `json:"name"`
	Count int64  `json:"count"`
}
