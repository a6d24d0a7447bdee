package deadletter

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// These errors come from an incident store.
var (
	// ErrMoved means that a Page does not start at the stored read position. Reload the position.
	ErrMoved = errors.New("another process advanced the partition's read position")
	// ErrUnavailable means that the store is unreachable, locked or full. Nothing was written; retry later.
	ErrUnavailable = errors.New("the incident store is not available")
	// ErrUnknown means that there is no such error group, incident or replay.
	ErrUnknown = errors.New("unknown")
	// ErrAmbiguous means that a GroupID prefix matches several error groups.
	ErrAmbiguous = errors.New("the prefix matches more than one group: give more digits")
	// ErrRunning means that a running replay prevents another replay of its topic, or a change to its
	// incidents.
	ErrRunning = errors.New("another replay of this topic is running")
	// ErrRequest is wrapped by every error for an invalid filter, change or replay (HTTP 400).
	ErrRequest = errors.New("invalid request")
)

// Page is an offset range of a dead-letter partition with its incidents. Storing a page moves the partition's read
// position from Page.From to Page.Next. If Next is below From, Kafka truncated the log: the store deletes the
// incidents from offset Next on, because their offsets will be reused.
type Page struct {
	Log        Log
	From, Next int64 // From is -1 if the partition was never read
	Incidents  []Incident
	// Lost is how many offsets were deleted before they were read.
	Lost int64
	// History is the partition's end offset when the DLQ service first read it. It is unknown when the records below that offset
	// arrived. The store keeps only the first value that it gets for a partition.
	History int64
	// Epoch is the leader epoch at offset Next. It lets a reader detect a log truncation after a restart.
	Epoch offset.Epoch
}

// News reports how newly stored incidents changed one error group.
type News struct {
	Group    Group // the group after the change
	Added    int64
	New      bool // the group did not exist before
	Reopened bool // the group had been resolved
}

// IngestStore is the part of a store that a Reader writes to.
type IngestStore interface {
	// Next returns the next offset to read in a dead-letter partition, or -1 if it was never read.
	Next(ctx context.Context, log Log) (int64, error)
	// Reached is like Next, but adds the leader epoch. With it, a Reader detects a log truncation that happened while it was stopped.
	Reached(ctx context.Context, log Log) (offset.Position, error)
	// Add stores the incidents and read positions of all pages in one transaction. It returns ErrMoved if a page's
	// From is not the stored read position. An incident that is already stored stays unchanged.
	Add(ctx context.Context, pages []Page) ([]News, error)
	// Expire deletes up to limit incidents that arrived before a time, except those in a replay whose process is
	// alive, and returns their number. It also deletes groups that become empty, and replays as old as that.
	Expire(ctx context.Context, before time.Time, limit int) (int, error)
}

// Order selects one page of a listing, which is sorted newest first.
type Order struct {
	After string // the previous page's Listing.Next; empty for the first page
	Most  int    // the page size; 0 means 100
}

// Listing is a page of incidents.
type Listing struct {
	Incidents []Incident `json:"incidents"`
	// Next is the cursor of the next page; empty: this is the last.
	Next string `json:"next,omitempty"`
	// Miss says why a filter by content found nothing; a Scanner reports that in ScanStatus instead. The HTTP API and the command
	// line add why a search by record key did, for example because the time filter excludes that key's dead letters.
	Miss string `json:"miss,omitempty"`
	// Unreadable counts the dead letters between this page's cursor and the next that a filter by content could not search.
	// The first page adds all that Filter.Text could not. They are not listed. A Scanner reports them in ScanStatus instead.
	Unreadable int64 `json:"unreadable,omitempty"`
}

// Action is a state change that an operator applies to incidents or error groups.
type Action string

// The actions that an operator can apply. All but Reopen affect only open incidents.
const (
	Ack     Action = "ack"     // acknowledge error groups, which stops their alerts
	Resolve Action = "resolve" // mark as handled without a replay
	Discard Action = "discard" // mark as given up on
	Reopen  Action = "reopen"  // set incidents and their groups, or the named groups, back to open
)

// Change applies an Action to the incidents that a filter selects.
type Change struct {
	Action Action `json:"action"`
	Filter Filter `json:"filter"`
	By     string `json:"by"`
	Note   string `json:"note,omitempty"`
}

// Changed counts the incidents and error groups that a Change affected.
type Changed struct {
	Incidents int64 `json:"incidents"`
	Groups    int64 `json:"groups"`
	// Unreadable counts the dead letters that a filter by content or text could not search. They were not changed.
	Unreadable int64 `json:"unreadable,omitempty"`
	// Miss says why a filter by content found nothing.
	Miss string `json:"miss,omitempty"`
}

// Querier queries incidents and changes their state. A store has no records, so it rejects Filter.Payload, Fields and Headers
// without Filter.Matches. The Operations on a store apply them, except to error groups.
type Querier interface {
	// Groups returns the error groups that have matching incidents, those with the most open incidents first.
	// It ignores Filter.States. If states is nil, groups in any state are returned.
	Groups(ctx context.Context, f Filter, states []GroupState) ([]Group, error)
	List(ctx context.Context, f Filter, o Order) (Listing, error)
	Get(ctx context.Context, p delay.Position) (Incident, error)
	Count(ctx context.Context, f Filter) (int64, error)
	Stats(ctx context.Context, f Filter) (Stats, error)
	// Change applies a state change. If a running replay may still send one of the incidents, Change changes
	// nothing and returns ErrRunning. A stopped replay will skip the incidents that Change closes.
	Change(ctx context.Context, c Change) (Changed, error)
	// Silence suppresses alerts for error groups until a time. The zero time ends a silence.
	Silence(ctx context.Context, groups []GroupID, until time.Time, by, note string) error
}

// Stats counts incidents by topic, reason, error class, attempts and hour. Hours is in time order; the other
// lists have the largest count first.
type Stats struct {
	Total     int64    `json:"total"`
	Open      int64    `json:"open"`
	Topics    []Tally  `json:"topics"`
	Reasons   []Tally  `json:"reasons"`
	Classes   []Tally  `json:"classes"`
	Attempts  []Tally  `json:"attempts"`
	Hours     []Tally  `json:"hours"`     // named by their start in RFC 3339; empty hours are omitted
	Temporary float64  `json:"temporary"` // the fraction of incidents whose error a retry might have fixed; see the function Temporary
	Advice    []string `json:"advice,omitempty"`
	// Unreadable counts the dead letters that a filter by content or text could not search. A Scanner reports them in ScanStatus instead.
	Unreadable int64 `json:"unreadable,omitempty"`
	// Miss says why a filter by content found nothing. A Scanner reports that in ScanStatus instead.
	Miss string `json:"miss,omitempty"`
}

// Tally is the number of incidents that share one topic, reason, error class or the like.
type Tally struct {
	Name  string `json:"name"`
	Count int64  `json:"count"`
}

// Bundle is the number of incidents with the same topic, error class, replay target and state. Dry runs are computed from Bundles.
type Bundle struct {
	Topic        string // the incidents' dead-letter topic
	Class        string
	Born         string // the topic to which the records were originally produced
	TargetGroup  string
	State        State
	Limited      bool // the incidents have reached the replay limit
	Count        int64
	Route        delay.Route
	RouteUnknown bool // the stored rows have no Route
}

// Store is the complete interface of an incident store.
type Store interface {
	IngestStore
	Querier
	Journal
	Browser
	GaugeSource
	// NextOfAll returns the read position of each partition, as IngestStore.Next does.
	NextOfAll(ctx context.Context, logs []Log) ([]int64, error)
	// Candidates returns the offsets of the incidents that a filter selects, in ascending order: at most the given number,
	// unless that is 0.
	Candidates(ctx context.Context, f Filter, most int64) (map[Log][]int64, error)
	// ListMatching is like Querier.List, but lists only the matches. It calls match with further candidates until the page is
	// full. All offsets are in ascending order.
	ListMatching(ctx context.Context, f Filter, o Order, match func(candidates map[Log][]int64) (matches, unreadable map[Log][]int64, err error)) (Listing, error)
	// Unsearched counts the incidents that the other conditions of a filter select, but whose errors are withheld from its Text.
	Unsearched(ctx context.Context, f Filter) (int64, error)
	// ReadTopics lists the topics that the store has ingested.
	ReadTopics(ctx context.Context) ([]string, error)
	// LeftOut lists the topics that have open dead letters in the store, but are left out of its answers.
	LeftOut(ctx context.Context) ([]string, error)
	// Stored returns the range of offsets of each partition that has incidents.
	Stored(ctx context.Context) ([]Extent, error)
	// Bundles counts the incidents that match a replay request's filter and are not in Request.Deleted, for a dry run. The counts
	// include the incidents that the replay would leave out: those that are not open or have reached the replay limit.
	Bundles(ctx context.Context, r Request, limit int32) ([]Bundle, error)
	// Select calls visit for the incidents that Journal.Begin would select, at most the given number. With Request.Max they come in
	// the order of selection. An incident is valid only during the call, and has only its position, time, size, key, reason,
	// detail, origin, previous position, route, target group and replay count.
	Select(ctx context.Context, r Request, limit int32, most int64, visit func(*Incident)) error
	// EditedBefore calls visit for each dead letter that a replay has edited. If a replay has more edits than Replay.Edits lists,
	// it also visits the replay's other dead letters, as not certain.
	EditedBefore(ctx context.Context, visit func(log Log, offset int64, certain bool)) error
	// SentAndAlive returns those of the records that a replay has sent, and that are not known to be dead-lettered again.
	SentAndAlive(ctx context.Context, id string, records []ReplayedRecord) ([]ReplayedRecord, error)
	Close() error
}
