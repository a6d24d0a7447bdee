package status

import (
	"strings"
	"time"
	"unicode"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/missing"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/state"
)

// A status record's value is two lines of JSON, a head and a body. The history for the charts needs only the head, which is cheap
// to parse. See docs/internals/membership.md#status-reports. Adding a field or column does not change formatVersion.
const (
	formatVersion = 1
	// MaxReport is the largest record value, in bytes.
	MaxReport = 512 << 10

	maxHead       = 4 << 10
	maxPartitions = 20_000
	maxName       = 300  // bytes of an id or a name
	maxText       = 1000 // bytes of an error's text

	// These are upper bounds for the numbers in a report. They are far above real values, and low enough that no sum overflows.
	maxCount  = 1 << 36
	maxTotal  = 1 << 50 // for byte sizes, and for record counts since the process started
	maxMillis = 1 << 43
	maxInt    = 1<<63 - 1
)

// head is the first line of a status record. Future format versions must keep its first four fields.
type head struct {
	Version    int     `json:"v"`
	Group      string  `json:"group"`
	Process    string  `json:"process"`
	Member     string  `json:"member,omitempty"`
	Generation int32   `json:"generation,omitempty"`
	DLQOnly    bool    `json:"dlq_only,omitempty"`
	Stopped    bool    `json:"stopped,omitempty"`
	Pending    int64   `json:"pending"`
	Total      []int64 `json:"total"` // the counts since the process started, encoded by periodRow
}

// body is the second line of a status record. It holds the rest of the Report.
type body struct {
	Host         string                `json:"host"`
	Listen       string                `json:"listen,omitempty"`
	Version      string                `json:"version"`
	Started      time.Time             `json:"started"`
	At           time.Time             `json:"at"`
	Store        string                `json:"store,omitempty"`
	DeadLetters  *DeadLetters          `json:"dead_letters,omitempty"`
	Ready        bool                  `json:"ready"`
	NotReady     string                `json:"not_ready,omitempty"`
	NoSources    bool                  `json:"no_sources,omitempty"`
	Troubles     []kafkaio.Trouble     `json:"degraded,omitempty"`
	Used         int64                 `json:"used_bytes"`
	Budget       int64                 `json:"budget_bytes"`
	Lowered      string                `json:"budget_lowered,omitempty"`
	Recent       []int64               `json:"recent"` // the counts of the most recent period, encoded by periodRow
	Partitions   []partitionRows       `json:"partitions,omitempty"`
	Forecast     *forecastBody         `json:"forecast,omitempty"`
	Lanes        []forward.LaneStatus  `json:"lanes,omitempty"`
	Outages      []monitor.Outage      `json:"outages,omitempty"`
	Limited      map[string]int        `json:"limited,omitempty"`
	Tenants      *TenantReport         `json:"tenants,omitempty"`
	Repeats      figures.RepeatRisks   `json:"repeats,omitzero"`
	Pauses       map[string]pauseBody  `json:"pauses,omitempty"`
	Retries      []figures.Retries     `json:"retries,omitempty"`
	Misspellings []figures.Misspelling `json:"misspellings,omitempty"`
	Schedules    []figures.Schedules   `json:"schedules,omitempty"`
	Intake       []figures.Intake      `json:"intake,omitempty"`
	Cache        figures.CacheProblems `json:"cache,omitzero"`
	Missing      []missing.Topic       `json:"missing,omitempty"`
	Partitioners map[string]string     `json:"partitioners,omitempty"`
	Truncated    []string              `json:"truncated,omitempty"`
}

// partitionRows holds the partitions that have the same Topic, Phase and Progress. Each partition is one row of numbers;
// colNumber and the following constants name the columns.
type partitionRows struct {
	Topic    string    `json:"topic"`
	Phase    string    `json:"phase"`
	Progress string    `json:"progress"`
	Rows     [][]int64 `json:"rows"`
}

type forecastBody struct {
	At         time.Time     `json:"at"`
	Incomplete int           `json:"incomplete,omitempty"`
	Pending    int           `json:"pending"`
	Due        int           `json:"due"`
	Ranges     [4]rangeBody  `json:"ranges"`
	Targets    []backlogBody `json:"targets,omitempty"`
	Estimated  bool          `json:"targets_estimated,omitempty"`
}

// rangeBody has the count of a range's last step in Last and as a part of Later, because 1.1.0 reads it so, and refuses a longer Counts.
type rangeBody struct {
	Counts    []int `json:"counts,omitempty"`
	Last      int   `json:"last,omitempty"`
	Later     int   `json:"later,omitempty"`
	Estimated bool  `json:"estimated,omitempty"`
}

type backlogBody struct {
	Target  string `json:"target"`
	Pending int    `json:"pending"`
	Waiting int    `json:"waiting,omitempty"`
}

type pauseBody struct {
	state.Pause
	Except []string `json:"except,omitempty"`
}

// The columns of a partition's row. Zeros at the end of a row are left out.
const (
	colNumber = iota
	colPending
	colBytes
	colCommitted
	colLogEnd
	colFlags
	colMarginSeconds
	colOverdue
	colOverdueMillis
	colLimited
	colAtRisk
	colRebuildPermille
	colRebuildMillis
	colRebuildRecords
	colHeldRecords
	colHeldFrom
	colHeldBelow
	colHeldDue
	colRefused
	columns
)

// The bits of colFlags.
const (
	flagMargin = 1 << iota
	flagRebuilding
	flagHeld
	flagRecentlyDeleted
)

// columnBounds has each column's lowest and highest value. A writer clamps to them, and a reader enforces them.
var columnBounds = [columns][2]int64{
	colNumber: {0, 1<<31 - 1}, colPending: {0, maxCount}, colBytes: {0, maxTotal}, colCommitted: {-1, maxInt}, colLogEnd: {-1, maxInt},
	colFlags: {0, maxInt}, colMarginSeconds: {-maxMillis / 1000, maxMillis / 1000}, colOverdue: {0, maxCount}, colOverdueMillis: {0, maxMillis},
	colLimited: {0, maxCount}, colAtRisk: {0, maxCount}, colRebuildPermille: {0, 1000}, colRebuildMillis: {0, maxMillis}, colRebuildRecords: {0, maxTotal},
	colHeldRecords: {0, maxCount}, colHeldFrom: {-1, maxInt}, colHeldBelow: {-1, maxInt}, colHeldDue: {-maxInt, maxInt}, colRefused: {0, maxCount},
}

// periodRow encodes a period as numbers: its length in ms, the forwarded count, the dead-lettered count, and the buckets of its
// lateness histogram.
func periodRow(p *figures.Period) []int64 {
	row := []int64{max(p.Length.Milliseconds(), 0), max(p.Forwarded, 0), max(p.DeadLettered, 0)}
	for _, n := range p.Within {
		row = append(row, min(max(n, 0), row[1]))
	}
	return row
}

// clean returns at most limit bytes of text as valid UTF-8, without the characters that could control a terminal.
func clean(text string, limit int) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
	if len(text) > limit {
		return strings.ToValidUTF8(text[:limit-len("…")], "") + "…"
	}
	return text
}

// cleanText applies clean to all text in b, in place.
func (b *body) cleanText() {
	names := []*string{&b.Host, &b.Listen, &b.Version, &b.Store}
	texts := []*string{&b.NotReady, &b.Lowered, &b.Cache.Failure, &b.Cache.Shortage}
	if d := b.DeadLetters; d != nil {
		texts = append(texts, &d.Err, &d.Behind)
	}
	for i := range b.Repeats.Incomplete {
		texts = append(texts, &b.Repeats.Incomplete[i])
	}
	for i := range b.Troubles {
		t := &b.Troubles[i]
		names = append(names, &t.Reason, &t.Subject)
		texts = append(texts, &t.Detail)
	}
	for i := range b.Partitions {
		names = append(names, &b.Partitions[i].Phase, &b.Partitions[i].Progress)
	}
	for i := range b.Lanes {
		l := &b.Lanes[i]
		names = append(names, &l.Target, &l.State)
		texts = append(texts, &l.Error, &l.LastError)
	}
	for i := range b.Outages {
		names = append(names, &b.Outages[i].Target)
	}
	for i := range b.Retries {
		names = append(names, &b.Retries[i].Business)
	}
	for i := range b.Misspellings {
		m := &b.Misspellings[i]
		names = append(names, &m.Topic, &m.Header, &m.Meant)
	}
	for i := range b.Schedules {
		names = append(names, &b.Schedules[i].Topic)
	}
	for i := range b.Intake {
		names = append(names, &b.Intake[i].Topic)
	}
	for i := range b.Missing {
		names = append(names, &b.Missing[i].Name, &b.Missing[i].Near)
	}
	for i := range b.Truncated {
		names = append(names, &b.Truncated[i])
	}
	if f := b.Forecast; f != nil {
		for i := range f.Targets {
			names = append(names, &f.Targets[i].Target)
		}
	}
	for target, p := range b.Pauses {
		p.By = clean(p.By, maxText)
		p.Reason = clean(p.Reason, maxText)
		b.Pauses[target] = p
	}
	for _, s := range names {
		*s = clean(*s, maxName)
	}
	for _, s := range texts {
		*s = clean(*s, maxText)
	}
}
