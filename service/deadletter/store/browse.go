package store

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// Backlog implements deadletter.Browser.
func (s *Store) Backlog(ctx context.Context) ([]deadletter.Backlog, error) {
	topics, err := s.wholeBacklog(ctx)
	return slices.DeleteFunc(topics, func(b deadletter.Backlog) bool { return s.hide(b.Topic) }), err
}

// LeftOut implements deadletter.Store.
func (s *Store) LeftOut(ctx context.Context) (topics []string, err error) {
	backlog, err := s.wholeBacklog(ctx)
	for _, b := range backlog {
		if b.Open > 0 && s.hide(b.Topic) {
			topics = append(topics, b.Topic)
		}
	}
	return topics, err
}

func (s *Store) wholeBacklog(ctx context.Context) (topics []deadletter.Backlog, err error) {
	err = s.read(ctx, "count open incidents", func(t *txn) error {
		q := sqlf("select topic, cast(sum(open) as bigint), count(nullif(open, 0)) from cause group by topic order by topic")
		topics, err = all(ctx, t, q, func(row *sql.Rows) (b deadletter.Backlog, err error) {
			err = row.Scan(&b.Topic, &b.Open, &b.Groups)
			return b, err
		})
		return err
	})
	return topics, err
}

// groupOrders maps each sort order to its SQL. Each ends in a unique column, so that pages do not overlap.
var groupOrders = map[deadletter.GroupOrder]string{
	"":                 mostOpenFirst,
	deadletter.ByOpen:  mostOpenFirst,
	deadletter.ByLast:  "c.last desc, c.code",
	deadletter.ByFirst: "c.first desc, c.code",
}

// GroupPage implements deadletter.Browser.
func (s *Store) GroupPage(ctx context.Context, g deadletter.GroupQuery) (page deadletter.GroupPage, err error) {
	order, known := groupOrders[g.Order]
	if !known {
		return page, fmt.Errorf("%w: order %q: want %s, %s or %s", deadletter.ErrRequest, g.Order, deadletter.ByOpen, deadletter.ByLast, deadletter.ByFirst)
	}
	if err := checkGroupStates(g.States); err != nil {
		return page, err
	}
	err = s.read(ctx, "list groups", func(t *txn) error {
		where, err := groupCondition(ctx, t, g)
		if err != nil {
			return err
		}
		// Select and sort only the ids of the error groups. Their long text columns are read later, for the requested page only.
		q := sqlf("select c.id, c.open from cause c where " + where)
		if g.Filter.Text != "" {
			in, part := t.engine.search(g.Filter.Text)
			q.add(" and ("+in("c.class")+" or "+t.searchable(headingMask)+
				" and ("+in("c.pattern")+" or "+in(headingMessage)+" or "+in(headingDetail)+"))", part, part, part, part)
			unsearched := sqlf("select count(*) from cause c where "+where).add(" and not ("+in("c.class")+" or "+t.searchable(headingMask)+")", part)
			if err := one(ctx, t, unsearched, &page.Unsearched); err != nil {
				return err
			}
		}
		selected, err := all(ctx, t, q.add(" order by "+order), func(row *sql.Rows) (id int64, err error) {
			var open int64
			err = row.Scan(&id, &open)
			page.Total++
			page.Open += open
			return id, err
		})
		if err != nil {
			return err
		}
		selected = selected[min(max(g.Offset, 0), len(selected)):]
		return readTrends(ctx, t, &page, selected[:min(max(g.Limit, 0), len(selected))])
	})
	return page, err
}

// groupCondition returns the SQL condition that selects the query's error groups, aliased as c, whatever its text.
func groupCondition(ctx context.Context, t *txn, g deadletter.GroupQuery) (string, error) {
	f := g.Filter
	f.Text = ""
	selected, err := causeCondition(ctx, t, f)
	if len(g.States) == 0 {
		return selected, err
	}
	var codes []int
	for _, state := range g.States {
		codes = append(codes, groupCode(state))
	}
	return selected + " and c.state in " + ids(codes), err
}

// readTrends fills a page with error groups and their hourly counts. causes has the groups' row ids, in page order.
func readTrends(ctx context.Context, t *txn, page *deadletter.GroupPage, causes []int64) error {
	first := millis(t.now)/hour - deadletter.TrendHours + 1
	page.Start = moment(first * hour)
	page.Groups = make([]deadletter.GroupTrend, len(causes))
	_, err := all(ctx, t, sqlf(selectCause+" from cause c where c.id in "+ids(causes)), func(row *sql.Rows) (cause, error) {
		c, err := scanCause(row, t)
		if err == nil {
			page.Groups[slices.Index(causes, c.id)].Group = c.Group
		}
		return c, err
	})
	if err != nil {
		return err
	}
	// Use a cross join, which SQLite does not reorder, so that the hourly counts (table "tally") are looked up by primary key.
	q := sqlf("select b.cause, n.hour, cast(sum(n.count) as bigint) from branch b cross join tally n"+
		" where n.branch = b.id and n.hour >= ? and n.hour < ? and b.cause in "+ids(causes)+" group by b.cause, n.hour", first, first+deadletter.TrendHours)
	_, err = all(ctx, t, q, func(row *sql.Rows) (n int64, err error) {
		var id, at int64
		err = row.Scan(&id, &at, &n)
		if err == nil {
			page.Groups[slices.Index(causes, id)].Hours[at-first] = n
		}
		return n, err
	})
	return err
}

// Outcomes implements deadletter.Browser. If the topic was recreated, it uses the newest incident at the position.
func (s *Store) Outcomes(ctx context.Context, p delay.Position, limit int) (outcomes []deadletter.Outcome, err error) {
	err = s.read(ctx, "look up the replays of "+p.String(), func(t *txn) error {
		at, err := sortKeyOf(ctx, t, p)
		if err != nil {
			return err
		}
		q := sqlf("select r.name, t.state = ?, "+wasSent+", t.again <> 0 from item t join replay r on r.id = t.replay"+
			" where t.log = ? and t.off = ? order by t.replay desc limit ?", skipped, at.log, at.off, limit)
		outcomes, err = all(ctx, t, q, func(row *sql.Rows) (o deadletter.Outcome, err error) {
			err = row.Scan(&o.Replay.ID, &o.Skipped, &o.Sent, &o.DiedAgain)
			return o, err
		})
		for i := 0; err == nil && i < len(outcomes); i++ {
			err = completeOutcome(ctx, t, p, &outcomes[i])
		}
		return err
	})
	return outcomes, err
}

// completeOutcome reads an outcome's replay and, if the record failed again, the position of its new dead letter.
func completeOutcome(ctx context.Context, t *txn, p delay.Position, o *deadletter.Outcome) error {
	a, err := loadReplay(ctx, t, o.Replay.ID)
	o.Replay = a.reported(t)
	if err != nil || !o.DiedAgain {
		return err
	}
	q := sqlf("select l.topic, l.partition, i.off from incident i join log l on l.id = i.log where i.died_again = ? and i.replayed_from = ? limit 1", a.id, p.String())
	_, err = all(ctx, t, q, func(row *sql.Rows) (struct{}, error) {
		return struct{}{}, row.Scan(&o.Successor.Topic, &o.Successor.Partition, &o.Successor.Offset)
	})
	return err
}

// searchedItems bounds the work of ReplaysWith for a huge replay, because pages that refresh call it.
const searchedItems = 10_000

// ReplaysWith implements deadletter.Browser.
func (s *Store) ReplaysWith(ctx context.Context, group deadletter.GroupID, replays []string) (found []string, err error) {
	if len(replays) == 0 {
		return nil, nil
	}
	err = s.read(ctx, "look up the replays of a group", func(t *txn) error {
		branches, err := all(ctx, t, sqlf("select b.id from branch b join cause c on c.id = b.cause where c.code = ?", clean(string(group))), number)
		if err != nil {
			return err
		}
		q := sqlf("select r.name from replay r where r.name in (?", replays[0])
		for _, name := range replays[1:] {
			q.add(", ?", name)
		}
		// The subquery on incident is scalar, so that no planner starts from the group's incidents.
		q.add(") and exists (select 1 from (select log, off from item where replay = r.id order by log, off limit ?) t"+
			" where (select i.branch from incident i where i.log = t.log and i.off = t.off) in "+ids(branches)+")", searchedItems)
		found, err = all(ctx, t, q, scanName)
		return err
	})
	return found, err
}
