// Package state reads and writes a group's state topic, which is compacted and has one partition.
// It holds a record for each paused target or tenant, and the reports with which members confirm pauses and
// share rate limits. The package keeps no state between calls.
package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"delay-scheduler/delay"
)

const (
	// version is the format version in every record value. Fields may be added without changing it.
	version = 1
	// pausePrefix, followed by the target's name, is the record key of a pause. A null value resumes the
	// target.
	pausePrefix = "pause/"
	// resumedPrefix, followed by the target's name, is the record key of Entry.Resumed.
	resumedPrefix = "resumed/"
	// reportKey is the record key of all members' reports. Only the newest reports matter, and with a single
	// key, compaction removes the reports of members that have left.
	reportKey = "report"

	// MaxText limits a pause's reason and author, in bytes.
	MaxText = 500
	// MaxClaims is the most targets in Limits.Claims.
	MaxClaims = 1024
	// maxValue limits a record value in bytes. It is above the largest valid report.
	maxValue = 512 << 10
	// maxMillis is the end of the year 9999 in epoch ms. A later time cannot be encoded as JSON.
	maxMillis = 253402300799999
)

// Pause describes since when, why and by whom a target is paused.
type Pause struct {
	Since  time.Time `json:"since"`
	Reason string    `json:"reason,omitempty"`
	By     string    `json:"by,omitempty"`
	// Redelivery extends the pause to the target's redelivery topics, including those that are created later.
	Redelivery bool `json:"redelivery,omitempty"`
	// Except lists the other business topics whose names extend the target's, such as orders-eu for orders. The pause does not
	// cover their redelivery topics.
	Except []string `json:"-"`
}

// Report is a member's message to the group. It confirms pauses and requests shares of the rate limits.
type Report struct {
	Member string `json:"member"` // the member's id in the consumer group
	// Applied is the offset in the state topic below which the member obeys every pause and resume.
	Applied int64   `json:"applied"`
	Limits  *Limits `json:"limits,omitempty"`
	// Checkpoint repeats all pauses now and then; see Reader.Checkpoint.
	Checkpoint json.RawMessage `json:"checkpoint,omitempty"`
}

// Entry is a parsed record of the state topic. It is a report if Report is set, a pause if Pause is set, and
// otherwise a resume of Target, unless Resumed is set.
type Entry struct {
	Offset    int64
	Timestamp int64 // epoch ms
	Report    *Report
	Target    string // a topic, or TOPIC/TENANT
	Pause     *Pause
	// Resumed records when Target was resumed, for longer than the resume's tombstone lasts. It changes no pause, and a Reader
	// returns it only from Resumes.
	Resumed time.Time
}

type resumedValue struct {
	Version int   `json:"v"`
	At      int64 `json:"at_ms"`
}

type pauseValue struct {
	Version int    `json:"v"`
	Since   int64  `json:"since_ms"`
	Reason  string `json:"reason,omitempty"`
	By      string `json:"by,omitempty"`

	Redelivery bool     `json:"redelivery,omitempty"`
	Except     []string `json:"except,omitempty"`
}

type reportValue struct {
	Version int `json:"v"`
	Report
}

// Record encodes the entry as a record of the state topic.
func (e Entry) Record() delay.Outgoing {
	r := delay.Outgoing{Key: []byte(pausePrefix + e.Target)}
	switch { // Marshal cannot fail for strings and finite numbers.
	case e.Report != nil:
		r.Key = []byte(reportKey)
		r.Value, _ = json.Marshal(reportValue{version, *e.Report})
	case !e.Resumed.IsZero():
		r.Key = []byte(resumedPrefix + e.Target)
		r.Value, _ = json.Marshal(resumedValue{version, e.Resumed.UnixMilli()})
	case e.Pause != nil:
		r.Value, _ = json.Marshal(pauseValue{version, e.Pause.Since.UnixMilli(), e.Pause.Reason, e.Pause.By, e.Pause.Redelivery, e.Pause.Except})
	}
	return r
}

// Parse decodes a record of the state topic. The entry shares no memory with the record.
func Parse(rec *delay.Record) (e Entry, err error) {
	e = Entry{Offset: rec.Offset, Timestamp: rec.Timestamp}
	target, pause := strings.CutPrefix(string(rec.Key), pausePrefix)
	resumed, kept := strings.CutPrefix(string(rec.Key), resumedPrefix)
	switch {
	case len(rec.Value) > maxValue:
		err = fmt.Errorf("the value has %d bytes, and the limit is %d", len(rec.Value), maxValue)
	case string(rec.Key) == reportKey:
		e.Report, err = parseReport(rec.Value)
	case kept && ValidTarget(resumed):
		e.Target = resumed
		e.Resumed, err = parseResumed(rec.Value)
	case !pause || !ValidTarget(target):
		err = errors.New("the key is neither " + pausePrefix + "TOPIC[/TENANT] nor " + reportKey)
	case rec.Value == nil:
		e.Target = target
	default:
		e.Target = target
		e.Pause, err = parsePause(rec.Value)
	}
	return e, err
}

func parsePause(value []byte) (*Pause, error) {
	var v pauseValue
	if err := decode(value, &v, &v.Version); err != nil {
		return nil, err
	}
	if v.Since < 0 || v.Since > maxMillis || len(v.Reason) > MaxText || len(v.By) > MaxText {
		return nil, errors.New("the pause's time or text is out of range")
	}
	return &Pause{Since: time.UnixMilli(v.Since).UTC(), Reason: v.Reason, By: v.By, Redelivery: v.Redelivery, Except: v.Except}, nil
}

func parseResumed(value []byte) (time.Time, error) {
	var v resumedValue
	if err := decode(value, &v, &v.Version); err != nil {
		return time.Time{}, err
	}
	if v.At < 0 || v.At > maxMillis {
		return time.Time{}, errors.New("the resume's time is out of range")
	}
	return time.UnixMilli(v.At).UTC(), nil
}

func parseReport(value []byte) (*Report, error) {
	var v reportValue
	if err := decode(value, &v, &v.Version); err != nil {
		return nil, err
	}
	if v.Member == "" || len(v.Member) > MaxText {
		return nil, errors.New("the report has no valid member id")
	}
	if err := v.Limits.validate(); err != nil {
		return nil, err
	}
	return &v.Report, nil
}

func decode(value []byte, into any, found *int) error {
	if json.Unmarshal(value, into) != nil {
		return errors.New("the value is not the expected JSON object")
	}
	if *found != version {
		return fmt.Errorf("the format version is %d, and this scheduler reads %d", *found, version)
	}
	return nil
}
