package pending

import (
	"context"
	"errors"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// maxReplays is how many of a dead letter's newest replays a history asks for. Each beyond the first needs --again.
const maxReplays = 20

// Incidents is the part of deadletter.Operations that a history reads.
type Incidents interface {
	List(context.Context, deadletter.Filter, deadletter.Order) (deadletter.Listing, error)
	Get(context.Context, delay.Position) (deadletter.Incident, error)
	ReplayOf(ctx context.Context, id string) (deadletter.Replay, error)
}

// readStore adds what operators did with the dead letters, and the dead letters that only the store still has.
func (k *keySearch) readStore(ctx context.Context) {
	k.trimLetters()
	if len(k.letters) == 0 && k.sawAllLetters() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	err := errors.New("there is no incident store")
	if k.lookups.Store != nil {
		err = k.lookups.Store(ctx, func(store Incidents) error { return k.readIncidents(ctx, store) })
	}
	if err != nil {
		k.addGap(GapStore, "Replays and decisions on dead letters: "+err.Error())
	}
}

func (k *keySearch) sawAllLetters() bool {
	for _, kind := range []GapKind{GapCompacted, GapForbidden, GapMissing, GapUnreadable} {
		if k.gaps[kind] != nil {
			return false
		}
	}
	return len(k.afterDeletion()) == 0
}

// afterDeletion returns the dead-letter partitions of which Kafka has deleted offsets that may be in the window.
func (k *keySearch) afterDeletion() (found []*coverage) {
	for _, partitions := range k.coverage {
		for _, c := range partitions {
			if c.sc.followsDeleted() {
				found = append(found, c)
			}
		}
	}
	return found
}

func (k *keySearch) readIncidents(ctx context.Context, store Incidents) error {
	if err := k.listIncidents(ctx, store); err != nil {
		return err
	}
	for _, l := range k.letters {
		if err := l.readIncident(ctx, store); err != nil {
			return err
		}
	}
	for _, c := range k.afterDeletion() {
		if err := k.dateDeletion(ctx, store, c); err != nil {
			return err
		}
	}
	for _, l := range k.letters {
		if l.incident == nil {
			k.addGap(GapStore, "Replays and decisions on dead letters that the incident store does not have", l.at.String())
		}
	}
	return nil
}

// dateDeletion extends a partition's coverage back to the last deleted dead letter, if the store knows its time.
func (k *keySearch) dateDeletion(ctx context.Context, store Incidents, c *coverage) error {
	i, err := store.Get(ctx, c.sc.p.position(c.sc.from-1))
	if errors.Is(err, deadletter.ErrUnknown) {
		return nil
	}
	if err == nil && i.Reason != "" { // Another framework's dead letter may have the failed record's time.
		c.since = min(c.since, i.Died.Add(k.config.Clock.MaxSkew).UnixMilli())
	}
	return err
}

func (k *keySearch) listIncidents(ctx context.Context, store Incidents) error {
	key := k.subject.Key
	if key == nil || len(key) >= deadletter.MaxKey { // The store cannot tell long keys apart.
		return nil
	}
	f := deadletter.Filter{Key: new(string(key)), Since: k.query.Since}
	listing, err := store.List(ctx, f, deadletter.Order{Most: k.query.limit})
	for n := range listing.Incidents {
		i := &listing.Incidents[n]
		if !k.selectsLetterTopic(i.Position.Topic) {
			continue
		}
		if listing.Next != "" {
			k.addLimitGap(i.Position.Topic)
		}
		if known := slices.IndexFunc(k.letters, func(l *letter) bool { return l.at == i.Position }); known < 0 {
			k.addLetter(storedLetter(i))
		} else {
			k.letters[known].setIncident(i)
		}
	}
	k.trimLetters()
	return err
}

func (k *keySearch) selectsLetterTopic(topic string) bool {
	writesTo := func(p *Partition) bool { return p.source.Rules.DeadLetter(p.topic) == topic }
	return len(k.query.Filter.Sources) == 0 || slices.ContainsFunc(k.snap.partitions, writesTo)
}

func storedLetter(i *deadletter.Incident) *letter {
	return &letter{at: i.Position, incident: i, Letter: delay.Letter{
		Reason: i.Reason, Detail: i.Detail, Class: i.Class, Message: i.Message, Died: i.Died.UnixMilli(), TargetGroup: i.TargetGroup,
		Born: i.Born, Previous: i.Previous, Replays: i.Replays, ReplayedFrom: i.ReplayedFrom, ReplayedAt: max(i.ReplayedAt.UnixMilli(), 0),
	}}
}

// setIncident accepts the incident at the dead letter's position, unless it is from before the topic was recreated.
func (l *letter) setIncident(i *deadletter.Incident) {
	if l.Died == 0 || l.Died == i.Died.UnixMilli() {
		l.incident = i
	}
}

func (l *letter) readIncident(ctx context.Context, store Incidents) error {
	if l.incident == nil {
		i, err := store.Get(ctx, l.at)
		if err == nil {
			l.setIncident(&i)
		} else if !errors.Is(err, deadletter.ErrUnknown) {
			return err
		}
	}
	if l.incident == nil {
		return nil
	}
	if browser, ok := store.(deadletter.Browser); ok {
		outcomes, err := browser.Outcomes(ctx, l.at, maxReplays)
		for _, o := range slices.Backward(outcomes) {
			if o.Sent {
				l.replays = append(l.replays, o.Replay)
			}
		}
		return err
	}
	return l.readLastReplay(ctx, store)
}

// readLastReplay serves a remote store, which names only the last replay that selected a dead letter.
func (l *letter) readLastReplay(ctx context.Context, store Incidents) error {
	if l.incident.State != deadletter.Replayed || l.incident.Replay == "" {
		return nil
	}
	replay, err := store.ReplayOf(ctx, l.incident.Replay)
	// A replay that includes closed dead letters may have skipped one that an earlier replay had sent.
	sentIt := !replay.Request.Again || replay.Sent == replay.Selected
	if err == nil && sentIt {
		l.replays = append(l.replays, replay)
	}
	return err
}
