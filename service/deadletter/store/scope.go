package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// scope is a deadletter.Filter translated for SQL. Conditions on topics, classes and error groups are resolved in
// advance to a list of ids, so that queries can use an index.
type scope struct {
	engine   engine
	branches []branch // the matching subsets of error groups (rows of the SQL table "branch"); nil: all
	others   []branch // the subsets that do not match; SQL uses NOT IN with these if they are fewer
	states   []int    // the stored codes of the selected incident states; nil: all
	// since (inclusive) and until (exclusive) bound the dead-letter time, in epoch milliseconds.
	since, until int64
	// rows are the conditions that must be checked on each incident row.
	rows []condition
	// blocks are the only ranges of offsets that may contain Filter.Text, newest first. Nil: any range may.
	blocks []block
	// aside and order are SQL index hints, each "+" or "". A + before a column name keeps the database from using that column's
	// index. aside goes before the columns "branch" and "state", and order before the time column. Without the hints, SQLite
	// (which has no statistics) and PostgreSQL (under a LIMIT) choose a slow index.
	aside, order string
}

// branch describes the incidents of one error group that share an origin and a replay target (see branchKey).
type branch struct {
	id, cause   int64
	group       deadletter.GroupID
	topic       string
	reason      delay.Reason
	class       string
	born        string
	targetGroup string
	last        int64
	open, count int64 // how many incidents the whole error group has: open ones, and in total
}

// errPayload refuses a filter by content whose matches are unknown.
var errPayload = fmt.Errorf("%w: payloads and headers are only in the topics: a store cannot filter by them", deadletter.ErrRequest)

// check returns deadletter.ErrRequest if a filter is invalid, or needs the records.
func check(f *deadletter.Filter) error {
	if f.HasContent() && f.Matches == nil {
		return errPayload
	}
	err := f.Validate()
	if err != nil && !errors.Is(err, deadletter.ErrRequest) {
		return fmt.Errorf("%w: %w", deadletter.ErrRequest, err)
	}
	return err
}

func scopeOf(ctx context.Context, t *txn, f *deadletter.Filter) (s scope, err error) {
	if err := check(f); err != nil {
		return scope{}, err
	}
	s.engine = t.engine
	s.since = bound(f.Since, math.MinInt64)
	s.until = bound(f.Until, math.MaxInt64)
	for _, state := range f.States {
		if !slices.Contains(s.states, code(state)) {
			s.states = append(s.states, code(state))
		}
	}
	topics, err := storedTopics(ctx, t)
	if err != nil {
		return scope{}, err
	}
	if len(f.Topics)+len(f.Reasons)+len(f.Classes)+len(f.Groups) > 0 || f.TargetGroup != "" || slices.ContainsFunc(topics, t.hide) {
		if err := s.selectBranches(ctx, t, f); err != nil {
			return scope{}, err
		}
	}
	if f.NullKey {
		s.rows = append(s.rows, func(q *query) { q.add("i.slot is null") })
	} else if f.Key != nil {
		key := cutKey([]byte(*f.Key))
		s.rows = append(s.rows, func(q *query) { q.add("i.slot = ? and i.key = ?", keySlot(key), key) })
	}
	if f.Text != "" {
		s.rows = append(s.rows, textCondition(t, f.Text))
		if s.blocks, err = blocksWith(ctx, t, f.Text, s.since); err != nil {
			return scope{}, err
		}
	}
	if f.Key != nil && !f.NullKey || len(f.Positions) > 0 || f.Replay != "" || f.DiedAgain != "" || s.blocks != nil {
		s.aside = "+"
		s.order = "+"
	}
	for _, conditionOf := range []func(context.Context, *txn, *deadletter.Filter) (condition, error){
		positionCondition, replayCondition, againCondition, snapshotCondition,
	} {
		c, err := conditionOf(ctx, t, f)
		if err != nil {
			return scope{}, err
		}
		if c != nil {
			s.rows = append(s.rows, c)
		}
	}
	if f.Matches != nil {
		err = s.selectMatches(ctx, t, f.Matches)
	}
	return s, err
}

// bound rounds a time up to epoch milliseconds. It returns none for the zero time.
func bound(t time.Time, none int64) int64 {
	if t.IsZero() {
		return none
	}
	return t.Add(time.Millisecond - time.Nanosecond).UnixMilli()
}

const selectBranch = `select b.id, c.id, c.code, c.topic, c.reason, c.class, b.born, b.target_group, c.last, c.open, c.count
	from branch b join cause c on c.id = b.cause`

func scanBranch(row *sql.Rows) (b branch, err error) {
	err = row.Scan(&b.id, &b.cause, &b.group, &b.topic, &b.reason, &b.class, &b.born, &b.targetGroup, &b.last, &b.open, &b.count)
	return b, err
}

// selectBranches evaluates the filter fields that need no incident rows: error groups, topics, reasons, classes
// and consumer group. It divides the rows of the SQL table "branch" into s.branches (matching) and s.others.
func (s *scope) selectBranches(ctx context.Context, t *txn, f *deadletter.Filter) error {
	q := sqlf(selectBranch)
	if len(f.Groups) > 0 {
		causes, err := causesOf(ctx, t, f.Groups)
		if err != nil {
			return err
		}
		q.add(" where c.id in " + ids(causes))
	}
	found, err := all(ctx, t, q, scanBranch)
	if err != nil {
		return err
	}
	known := deadletter.Filter{Topics: f.Topics, Reasons: f.Reasons, Classes: f.Classes, TargetGroup: f.TargetGroup}
	s.branches = []branch{}
	var some, rest int64
	hidden := map[string]bool{}
	for _, b := range found {
		if _, asked := hidden[b.topic]; !asked {
			hidden[b.topic] = t.hide(b.topic)
		}
		if !hidden[b.topic] && known.Match(&deadletter.Incident{
			Position: delay.Position{Topic: b.topic}, Reason: b.reason, Class: b.class, TargetGroup: b.targetGroup,
		}) {
			s.branches = append(s.branches, b)
			some += b.count
		} else {
			s.others = append(s.others, b)
			rest += b.count
		}
	}
	switch {
	case len(f.Groups) > 0:
		s.others = nil // The list of non-matching subsets is incomplete: the query read only the error groups in f.Groups.
	case len(s.others) == 0:
		s.branches = nil // Everything matches, so no condition is needed.
	case some > rest/8:
		s.aside = "+" // Disable the index on i.branch: with so many matches, a scan by time is faster.
	}
	return nil
}

// among returns an SQL condition that limits a column to the ids of the matching error group subsets (s.branches). If the list
// of the other subsets is shorter, it uses NOT IN with that list.
func (s *scope) among(column string) string {
	if len(s.others) > 0 && len(s.others) < len(s.branches) {
		return column + " not in " + ids(branchIDs(s.others))
	}
	return column + " in " + ids(branchIDs(s.branches))
}

// causesOf returns the row ids of error groups, given their ids or unique prefixes.
func causesOf(ctx context.Context, t *txn, groups []deadletter.GroupID) ([]int64, error) {
	var causes []int64
	for _, id := range groups {
		// Every hexadecimal digit sorts before "g", so this index range holds all ids with the prefix.
		found, err := all(ctx, t, sqlf("select id from cause where code >= ? and code < ? limit 2", string(id), string(id)+"g"), number)
		if err != nil {
			return nil, err
		}
		switch len(found) {
		case 0:
			return nil, fmt.Errorf("error group %s: %w", id, deadletter.ErrUnknown)
		case 2:
			return nil, fmt.Errorf("error group %s: %w", id, deadletter.ErrAmbiguous)
		}
		causes = append(causes, found[0])
	}
	return causes, nil
}

// textCondition matches incidents whose message or detail contains text. A NULL message means that the message
// equals the sample message of the incident's error group.
func textCondition(t *txn, text string) condition {
	in, part := t.engine.search(text)
	return func(q *query) {
		q.add(t.searchable(incidentMask)+" and ("+in("i.message")+" or "+in("i.detail")+" or i.message is null and i.branch in"+
			" (select b.id from branch b join cause c on c.id = b.cause where "+in("c.sample")+"))", part, part, part)
	}
}

func positionCondition(ctx context.Context, t *txn, f *deadletter.Filter) (condition, error) {
	if len(f.Positions) == 0 {
		return nil, nil
	}
	byPartition := make(map[delay.Position][]int64)
	var whole []int64
	for _, p := range f.Positions {
		if p.Offset < 0 {
			logs, err := all(ctx, t, sqlf("select id from log where topic = ?", p.Topic), number)
			if err != nil {
				return nil, err
			}
			whole = append(whole, logs...)
			continue
		}
		partition := delay.Position{Topic: p.Topic, Partition: p.Partition}
		byPartition[partition] = append(byPartition[partition], p.Offset)
	}
	either := []string{"i.log in " + ids(whole)}
	for partition, offsets := range byPartition {
		logs, err := logsAt(ctx, t, partition)
		if err != nil {
			return nil, err
		}
		either = append(either, "i.log in "+ids(logs)+" and i.off in "+ids(offsets))
	}
	return func(q *query) { q.add("(" + strings.Join(either, " or ") + ")") }, nil
}

func replayCondition(ctx context.Context, t *txn, f *deadletter.Filter) (condition, error) {
	if f.Replay == "" {
		return nil, nil
	}
	id, err := replayID(ctx, t, f.Replay)
	return func(q *query) { q.add("(i.log, i.off) in (select log, off from item where replay = ?)", id) }, err
}

func againCondition(ctx context.Context, t *txn, f *deadletter.Filter) (condition, error) {
	if f.DiedAgain == "" {
		return nil, nil
	}
	id, err := replayID(ctx, t, f.DiedAgain)
	return func(q *query) { q.add("i.died_again = ?", id) }, err
}

// incidents appends to q the tables and the WHERE clause that select the matching incidents, aliased as i.
func (s *scope) incidents(q *query) *query {
	switch {
	case s.blocks == nil:
		q.add("incident i where ")
	case len(s.blocks) == 0:
		q.add("incident i where 1 = 0 and ")
	default:
		starts := make([]string, len(s.blocks))
		for i, b := range s.blocks {
			starts[i] = fmt.Sprintf("(%d,%d)", b.log, b.number*blockSize)
		}
		q.add(s.engine.within("(values " + strings.Join(starts, ",") + ")"))
	}
	s.where(q)
	return q
}

// where appends the filter to q as an SQL condition on the table "incident", aliased as i.
func (s *scope) where(q *query) { s.between(q, s.since, s.until) }

// between is like scope.where, but replaces the filter's time range with [since, until).
func (s *scope) between(q *query, since, until int64) {
	q.add("1 = 1")
	some := s.states
	if s.branches != nil {
		q.add(" and " + s.among(s.aside+"i.branch"))
		if some == nil {
			some = allStates // List every state, or the index on (branch, state, time) cannot narrow the time.
		}
	}
	if some != nil {
		q.add(" and " + s.aside + "i.state in " + ids(some))
	}
	if since != math.MinInt64 {
		q.add(" and "+s.order+"i.died >= ?", since)
	}
	if until != math.MaxInt64 {
		q.add(" and "+s.order+"i.died < ?", until)
	}
	for _, row := range s.rows {
		q.add(" and ")
		row(q)
	}
}

func branchIDs(branches []branch) []int64 {
	list := make([]int64, len(branches))
	for i, b := range branches {
		list[i] = b.id
	}
	return list
}
