package store

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// Error groups and replays quote records, and outlive their incidents. This file erases those quotations.

// erased takes the place of a record's data in a replay. An empty filter would read as a replay of everything.
const erased = "<expired>"

// hasSample is the SQL condition that the incident i has the sample message of its error group c.
const hasSample = "(i.message is null or i.message = c.sample or i.detail = c.sample)"

// quoting holds the row ids of the error groups and replays that may quote some incidents.
type quoting struct{ causes, replays []int64 }

// findQuoting must be called before the incidents are deleted, and erase afterwards.
func findQuoting(ctx context.Context, t *txn, log int64, offsets []int64) (q quoting, err error) {
	which := "i.log = ? and i.off in " + ids(offsets)
	q.causes, err = all(ctx, t, sqlf("select distinct c.id from incident i join branch b on b.id = i.branch join cause c on c.id = b.cause"+
		" where "+which+" and ("+hasSample+" or i.log = c.heading_log and i.off = c.heading_off)", log), number)
	if err != nil {
		return q, err
	}
	q.replays, err = all(ctx, t, sqlf("select distinct replay from item i where "+which, log), number)
	return q, err
}

func (q quoting) erase(ctx context.Context, t *txn) error {
	if err := replaceSamples(ctx, t, q.causes); err != nil {
		return err
	}
	return eraseFromReplays(ctx, t, q.replays)
}

// staleSamples returns those of the error groups whose sample none of their incidents has.
func staleSamples(ctx context.Context, t *txn, causes []int64) ([]int64, error) {
	// The order and the limit make the database use the index incident_branch, and stop at the first match.
	return all(ctx, t, sqlf("select c.id from cause c where c.id in "+ids(causes)+" and not exists (select 1 from branch b where b.cause = c.id"+
		" and (select 1 from incident i where i.branch = b.id and "+hasSample+" order by i.state, i.died limit 1) = 1)"), number)
}

// replaceSamples replaces stale samples. That reads the whole group, so it takes the message that will expire last.
// It changes no incident's message: a null message stands for the sample, which is then not stale.
func replaceSamples(ctx context.Context, t *txn, causes []int64) error {
	stale, err := staleSamples(ctx, t, causes)
	if err != nil {
		return err
	}
	for _, id := range stale {
		var last deadletter.Incident
		// With "+ 0", the database does not search all other groups' incidents through the index incident_arrived.
		err := one(ctx, t, sqlf("select c.reason, i.message, i.detail from cause c join branch b on b.cause = c.id join incident i on i.branch = b.id"+
			" where c.id = ? order by coalesce(i.arrived, i.died) + 0 desc, i.log desc, i.off desc limit 1", id), &last.Reason, &last.Message, &last.Detail)
		if err != nil {
			return err
		}
		if _, err := do(ctx, t, sqlf("update cause set sample = ? where id = ?", last.Cause(), id)); err != nil {
			return err
		}
	}
	return replaceHeadings(ctx, t, causes)
}

func eraseFromReplays(ctx context.Context, t *txn, replays []int64) error {
	found, err := all(ctx, t, sqlf(selectReplay+" where r.id in "+ids(replays)), scanReplay)
	if err != nil {
		return err
	}
	for i := range found {
		if err := found[i].eraseEdits(ctx, t); err != nil {
			return err
		}
		if err := found[i].eraseSelection(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// eraseEdits erases the old and new values of each edited record whose incident is gone. The fields' names stay.
func (a *storedReplay) eraseEdits(ctx context.Context, t *txn) error {
	changed := false
	for _, r := range a.Edits { // It shares its Differences with the request that is saved.
		kept, err := a.hasItem(ctx, t, r.Position)
		if err != nil {
			return err
		}
		if kept {
			continue
		}
		for i := range r.Differences {
			if eraseTexts(&r.Differences[i].Before, &r.Differences[i].After) {
				changed = true
			}
		}
		if sealed := a.Request.Sealed; sealed != nil && sealed.Patch != nil {
			sealed.Patch = nil
			changed = true
		}
	}
	if !changed {
		return nil
	}
	return a.saveRequest(ctx, t)
}

func (a *storedReplay) hasItem(ctx context.Context, t *txn, p delay.Position) (found bool, err error) {
	err = one(ctx, t, sqlf("select exists (select 1 from item where replay = ? and off = ? and log in (select id from log where topic = ? and partition = ?))",
		a.id, p.Offset, clean(p.Topic), p.Partition), &found)
	return found, err
}

// eraseSelection erases the filter's key, text and content once the replay has no incident left. With a precheck, it also erases why
// the replay stopped, which quotes that command's output.
func (a *storedReplay) eraseSelection(ctx context.Context, t *txn) error {
	left, err := all(ctx, t, sqlf("select off from item where replay = ? order by log, off limit 1", a.id), number)
	if err != nil || len(left) > 0 {
		return err
	}
	f := &a.Request.Filter
	texts := []*string{&f.Text, &f.Payload}
	if f.Key != nil {
		texts = append(texts, f.Key)
	}
	for _, list := range [][]string{f.Fields, f.Headers} {
		for i := range list {
			texts = append(texts, &list[i])
		}
	}
	if a.Request.Precheck != "" {
		texts = append(texts, &a.Why)
	}
	if !eraseTexts(texts...) {
		return nil
	}
	if _, err := do(ctx, t, sqlf("update replay set why = ? where id = ?", a.Why, a.id)); err != nil {
		return err
	}
	return a.saveRequest(ctx, t)
}

func eraseTexts(texts ...*string) (changed bool) {
	for _, text := range texts {
		if *text != "" && *text != erased {
			*text = erased
			changed = true
		}
	}
	return changed
}

const (
	// sweepInterval is long, because a sweep may read every incident.
	sweepInterval = 24 * time.Hour
	// sweepBatch is the number of groups or replays that one read examines. It keeps the snapshot short.
	sweepBatch = 100
)

// sweep erases the stored quotations that no deletion of an incident leads to, because their incidents are already gone.
// It works on the first call, and then once in sweepInterval.
func (s *Store) sweep(ctx context.Context) error {
	now := s.now()
	if now.Sub(moment(s.swept.Load())) < sweepInterval {
		return nil
	}
	if err := s.sweepTable(ctx, "cause", staleSamples, replaceSamples); err != nil {
		return err
	}
	candidates := func(ctx context.Context, t *txn, replays []int64) ([]int64, error) {
		return all(ctx, t, sqlf("select id from replay where id in "+ids(replays)+" and selected > 0"), number)
	}
	if err := s.sweepTable(ctx, "replay", candidates, eraseFromReplays); err != nil {
		return err
	}
	s.swept.Store(millis(now))
	return nil
}

// sweepTable passes a table's row ids to choose, which blocks no writer, and the chosen ones to erase.
func (s *Store) sweepTable(ctx context.Context, table string,
	choose func(context.Context, *txn, []int64) ([]int64, error), erase func(context.Context, *txn, []int64) error,
) error {
	const doing = "erase the data of expired incidents"
	var after int64
	for {
		var page, chosen []int64
		err := s.read(ctx, doing, func(t *txn) (err error) {
			page, err = all(ctx, t, sqlf("select id from "+table+" where id > ? order by id limit ?", after, sweepBatch), number)
			if err == nil {
				chosen, err = choose(ctx, t, page)
			}
			return err
		})
		for i := 0; i < len(chosen) && err == nil; i++ { // One row in a transaction, because other writers wait.
			err = s.write(ctx, doing, func(t *txn) error { return erase(ctx, t, chosen[i:i+1]) })
		}
		if err != nil || len(page) < sweepBatch {
			return err
		}
		after = slices.Max(page)
	}
}
