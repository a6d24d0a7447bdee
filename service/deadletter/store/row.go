package store

import (
	"database/sql"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

type column struct {
	name string
	kind kind
}

// kind is the Go type of a column's values: int64, string or []byte. Any value may also be nil.
type kind int

const (
	numbers kind = iota
	texts
	blobs
)

func names(columns []column) string {
	list := make([]string, len(columns))
	for i, c := range columns {
		list[i] = c.name
	}
	return strings.Join(list, ", ")
}

// states lists the states of an incident. A state is stored as its index.
var states = []deadletter.State{deadletter.Open, deadletter.Replayed, deadletter.Resolved, deadletter.Discarded}

var allStates = []int{0, 1, 2, 3}

func code(s deadletter.State) int { return slices.Index(states, s) }

// open is the number under which the state deadletter.Open is stored.
const open = 0

var incidentColumns = []column{
	{"log", numbers},
	{"off", numbers},
	{"branch", numbers},
	{"state", numbers},
	{"died", numbers},
	{"attempts", numbers},
	{"replays", numbers},
	{"size", numbers},
	{"slot", numbers},
	{"key", blobs},
	{"message", texts},
	{"detail", texts},
	{"born_partition", numbers},
	{"born_offset", numbers},
	{"previous_partition", numbers},
	{"previous_offset", numbers},
	{"first_failure", numbers},
	{"replayed_from", texts},
	{"replayed_at", numbers},
	{"died_again", numbers},
	{"arrived", numbers},
	{"mask", numbers},
}

// keySlots is the number of hash buckets for record keys. The database indexes the bucket instead of the key, because random
// inserts into an index of millions of keys would be slow. In exchange, a search by key reads about 0.1 % of all incidents.
const keySlots = 1024

func keySlot(key []byte) int64 { return int64(crc32.ChecksumIEEE(key) % keySlots) }

func cutKey(key []byte) []byte { return key[:min(len(key), deadletter.MaxKey)] }

// incidentRow returns an incident's values for incidentColumns. A message that equals its error group's sample
// message is stored as NULL, to save space.
func incidentRow(i *deadletter.Incident, log, branch int64, sample string, again, mask int64) []any {
	var slot, key, message, replay, arrived any
	if !i.Arrival.At.IsZero() {
		arrived = millis(i.Arrival.At)
	}
	if i.Key != nil {
		kept := cutKey(i.Key)
		slot = keySlot(kept)
		key = kept
	}
	if m := clean(i.Message); m != sample {
		message = m
	}
	if again != 0 {
		replay = again
	}
	return []any{
		log, i.Position.Offset, branch, int64(open), millis(i.Died),
		int64(i.Attempts), int64(i.Replays), int64(i.Size), slot, key,
		message, clean(i.Detail), int64(i.Born.Partition), i.Born.Offset,
		int64(i.Previous.Partition), i.Previous.Offset, millis(i.FirstFailure),
		clean(i.ReplayedFrom.String()), millis(i.ReplayedAt), replay, arrived, mask,
	}
}

// selectIncident lists the columns that scanIncident expects. The last one is the latest replay that selected
// the incident.
const selectIncident = `select l.cluster, l.topic_id, l.topic, l.partition, i.off, c.code, i.state, i.died,
	i.key, i.size, c.reason, i.detail, c.class, coalesce(i.message, c.sample), i.attempts, b.target_group,
	b.born, i.born_partition, i.born_offset, b.previous, i.previous_partition, i.previous_offset,
	i.first_failure, i.replays, i.replayed_from, i.replayed_at, i.note, i.log, coalesce(b.target, ''), b.doubt, ` + incidentMask + `,
	coalesce((select r.name from item t join replay r on r.id = t.replay
		where t.log = i.log and t.off = i.off order by t.replay desc limit 1), '')`

// listed is an incident with the columns that sort it in a listing.
type listed struct {
	deadletter.Incident
	log  int64
	died int64
}

func (t *txn) scanIncident(row *sql.Rows) (f listed, err error) {
	var topicID []byte
	var state int
	var firstFailure, replayedAt, mask int64
	var from string
	i := &f.Incident
	err = row.Scan(&i.Cluster, &topicID, &i.Position.Topic, &i.Position.Partition, &i.Position.Offset, &i.Group, &state, &f.died,
		&i.Key, &i.Size, &i.Reason, &i.Detail, &i.Class, &i.Message, &i.Attempts, &i.TargetGroup,
		&i.Born.Topic, &i.Born.Partition, &i.Born.Offset, &i.Previous.Topic, &i.Previous.Partition, &i.Previous.Offset,
		&firstFailure, &i.Replays, &from, &replayedAt, &i.Note, &f.log, &i.Target, &i.Doubt, &mask, &i.Replay)
	if err != nil {
		return listed{}, err
	}
	if t.isOutdated(mask) {
		i.Withhold()
	}
	copy(i.TopicID[:], topicID)
	i.State = states[state]
	i.Died = moment(f.died)
	i.FirstFailure = moment(firstFailure)
	i.ReplayedAt = moment(replayedAt)
	if i.ReplayedFrom, err = delay.ParsePosition(from); err != nil {
		i.ReplayedFrom = delay.Position{Topic: from, Partition: -1, Offset: -1} // Not a valid position: keep the header's text.
	}
	if from == "" {
		i.ReplayedFrom = delay.Position{}
	}
	return f, nil
}

// millis converts a time to epoch milliseconds for storing. The zero time is 0.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func moment(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// clean replaces invalid UTF-8 and NUL characters in a header's text, because PostgreSQL refuses both.
func clean(s string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\x00", "\uFFFD")
}
