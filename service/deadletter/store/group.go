package store

import (
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// groupStates lists the states of an error group. A state is stored as its index.
var groupStates = []deadletter.GroupState{deadletter.GroupOpen, deadletter.GroupAcknowledged, deadletter.GroupResolved}

func groupCode(s deadletter.GroupState) int { return slices.Index(groupStates, s) }

// cause is a stored error group (SQL table "cause"), including the columns that only the store uses.
type cause struct {
	deadletter.Group
	id       int64
	recent   minutes
	sketch   []byte
	sample   string // as it is stored; Group.Sample is that of the heading
	withheld bool   // the heading has an outdated mask
}

const selectCause = `select c.id, c.code, c.topic, c.reason, c.class, c.state, c.first, c.last, c.count, c.open, c.keys,
	c.silence, c.changed_by, c.note, c.pattern, c.sample, c.recent, ` + headingMask + ", " + headingMessage + ", " + headingDetail

// scanCause scans the columns of selectCause, and any further columns into more.
func scanCause(row *sql.Rows, t *txn, more ...any) (c cause, err error) {
	var state int
	var first, last, silence, mask int64
	var recent []byte
	var heading deadletter.Incident
	err = row.Scan(append([]any{
		&c.id, &c.ID, &c.Topic, &c.Reason, &c.Class, &state, &first, &last, &c.Count, &c.Open, &c.Keys,
		&silence, &c.By, &c.Note, &c.Pattern, &c.sample, &recent, &mask, &heading.Message, &heading.Detail,
	}, more...)...)
	if err != nil {
		return cause{}, err
	}
	heading.Reason = delay.Reason(c.Reason)
	c.Sample = heading.Cause()
	c.withheld = t.isOutdated(mask)
	if c.withheld {
		c.Withhold()
	}
	c.State = groupStates[state]
	c.First = moment(first)
	c.Last = moment(last)
	c.Silence = moment(silence)
	c.recent = readMinutes(recent)
	c.Rate = float64(c.recent.since(t.now))
	// Cap the estimate of distinct keys at the number of incidents, because it still counts the keys of expired incidents.
	c.Keys = min(c.Keys, c.Count)
	return c, nil
}

func (c *cause) add(i *deadletter.Incident) {
	c.Count++
	c.Open++
	if c.First.IsZero() || i.Died.Before(c.First) {
		c.First = i.Died
	}
	if i.Died.After(c.Last) {
		c.Last = i.Died
	}
}

// addKeys adds keys to the group's estimate of distinct keys.
func (c *cause) addKeys(keys [][]byte) error {
	if len(keys) == 0 {
		return nil
	}
	s := deadletter.NewKeySketch()
	if len(c.sketch) > 0 {
		if err := s.UnmarshalBinary(c.sketch); err != nil {
			return fmt.Errorf("read the sketch of group %s: %w", c.ID, err)
		}
	}
	for _, key := range keys {
		s.Insert(key)
	}
	c.Keys = int64(s.Estimate())
	sketch, err := s.MarshalBinary()
	c.sketch = sketch
	return err
}

// save writes the columns of the group that new incidents change.
func (c *cause) save(ctx context.Context, t *txn) error {
	_, err := do(ctx, t, sqlf("update cause set state = ?, first = ?, last = ?, count = ?, open = ?, keys = ?, recent = ?, sketch = ? where id = ?",
		groupCode(c.State), millis(c.First), millis(c.Last), c.Count, c.Open, c.Keys, c.recent.bytes(), c.sketch, c.id))
	return err
}

// OldestOpen implements deadletter.GaugeSource.
func (s *Store) OldestOpen(ctx context.Context) (time.Time, error) {
	var died int64
	err := s.read(ctx, "look up the oldest open incident", func(t *txn) error {
		visible, err := causeCondition(ctx, t, deadletter.Filter{})
		if err != nil {
			return err
		}
		// The subquery reads one entry of the index incident_branch. A time of 0 is unknown.
		return one(ctx, t, sqlf("select coalesce(min((select i.died from incident i where i.branch = b.id and i.state = ? and i.died > 0 order by i.died limit 1)), 0)"+
			" from branch b join cause c on c.id = b.cause where c.state = ? and "+visible, open, groupCode(deadletter.GroupOpen)), &died)
	})
	return moment(died), err
}

// minutes counts the incidents of the last hour by the minute in which they were dead-lettered, oldest first.
type minutes []minute

type minute struct{ at, count int64 } // at is in minutes since the epoch

// add counts an incident. It ignores one that is over an hour old or dated in the future.
func (m minutes) add(died, now time.Time) minutes {
	at := died.Unix() / 60
	last := now.Unix() / 60
	if at <= last-60 || at > last {
		return m
	}
	for len(m) > 0 && m[0].at <= last-60 {
		m = m[1:]
	}
	i, found := slices.BinarySearchFunc(m, at, func(m minute, at int64) int { return int(m.at - at) })
	if !found {
		m = slices.Insert(m, i, minute{at: at})
	}
	m[i].count++
	return m
}

// since returns the number of incidents in the 60 minutes up to now.
func (m minutes) since(now time.Time) (sum int64) {
	for _, one := range m {
		if one.at > now.Unix()/60-60 {
			sum += one.count
		}
	}
	return sum
}

func (m minutes) bytes() []byte {
	var b []byte
	for _, one := range m {
		b = binary.AppendVarint(binary.AppendVarint(b, one.at), one.count)
	}
	return b
}

func readMinutes(b []byte) (m minutes) {
	for len(b) > 0 {
		at, n := binary.Varint(b)
		count, k := binary.Varint(b[max(n, 0):])
		if n <= 0 || k <= 0 {
			return m
		}
		m = append(m, minute{at, count})
		b = b[n+k:]
	}
	return m
}
