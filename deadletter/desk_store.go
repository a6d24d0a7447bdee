package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
)

// DeskOptions are for the desk on a store.
type DeskOptions struct {
	ReplayerOptions
	Places
	// Mask are patterns of the names whose values Show shows nobody.
	Mask []string
}

// desk is a store with the cluster that its incidents are from.
type desk struct {
	Register
	store    Store
	cluster  Cluster
	replayer *Replayer
	opts     DeskOptions
}

var (
	_ Desk    = (*desk)(nil)
	_ Gallery = (*desk)(nil)
)

// NewDesk makes the desk on a store. It closes the store and the way to the cluster.
func NewDesk(o DeskOptions, s Store, c Cluster, log *zap.Logger) Desk {
	o.ReplayerOptions = o.withDefaults()
	return &desk{Register: s, store: s, cluster: c, replayer: NewReplayer(o.ReplayerOptions, s, c, log), opts: o}
}

// refuse makes an error of what is the matter.
func refuse(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrRequest, strings.Join(problems, "; "))
}

// Plan implements Desk.
func (d *desk) Plan(ctx context.Context, r Request) (Plan, error) {
	bundles, err := d.store.Bundles(ctx, r, d.opts.Limit)
	if err != nil {
		return Plan{}, fmt.Errorf("plan a replay: %w", err)
	}
	if err := d.checkTopics(ctx, &r.Filter, planOf(r, bundles).Total == 0); err != nil {
		return Plan{}, err
	}
	return d.opts.plan(ctx, d.cluster.Topics, r, bundles)
}

// Replay implements Desk.
func (d *desk) Replay(ctx context.Context, r Request, watch func(Replay)) (Replay, error) {
	p, err := d.Plan(ctx, r)
	if err == nil {
		err = refuse(p.Problems)
	}
	if err != nil {
		return Replay{}, err
	}
	return d.replayer.Replay(ctx, r, watch)
}

// Resume implements Desk.
func (d *desk) Resume(ctx context.Context, id string, watch func(Replay)) (Replay, error) {
	return d.replayer.Resume(ctx, id, watch)
}

// Replays implements Desk.
func (d *desk) Replays(ctx context.Context, most int) ([]Replay, error) {
	return d.store.Replays(ctx, most)
}

// ReplayOf implements Desk.
func (d *desk) ReplayOf(ctx context.Context, id string) (Replay, error) {
	return d.store.Replay(ctx, id)
}

// Close implements Desk.
func (d *desk) Close() error {
	d.cluster.close()
	return d.store.Close()
}

// showPatience is how long somebody waits who only wants to see a record.
const showPatience = 15 * time.Second

// Show implements Desk.
func (d *desk) Show(ctx context.Context, p delay.Position) (Exhibit, error) {
	i, err := d.Get(ctx, p)
	if err != nil {
		return Exhibit{}, err
	}
	shown, err := d.ShowAll(ctx, []Incident{i})
	return shown[0], err
}

// ShowAll implements Gallery. What lies close together in a topic is read in one go.
func (d *desk) ShowAll(ctx context.Context, all []Incident) ([]Exhibit, error) {
	shown := make([]Exhibit, len(all))
	logs := map[Log][]*Exhibit{}
	for i := range all {
		shown[i].Incident = all[i]
		logs[all[i].Log()] = append(logs[all[i].Log()], &shown[i])
	}
	for log, of := range logs {
		if err := d.showLog(ctx, log, of); err != nil {
			return shown, fmt.Errorf("read %s: %w", of[0].Incident.Position, brokerError{err})
		}
	}
	return shown, nil
}

// showLog reads the records of one partition.
func (d *desk) showLog(ctx context.Context, log Log, shown []*Exhibit) error {
	at := make(map[int64]*Exhibit, len(shown))
	items := make([]Item, len(shown))
	for i, e := range shown {
		at[e.Incident.Position.Offset], items[i] = e, Item{Position: e.Incident.Position}
	}
	slices.SortFunc(items, func(a, b Item) int { return cmp.Compare(a.Position.Offset, b.Position.Offset) })
	r := recalling{
		cluster: d.cluster, patience: showPatience, log: log,
		take: func(_ context.Context, i Item, rec *delay.Record) error {
			e := at[i.Position.Offset]
			*e = Exhibited(e.Incident, rec, d.opts.Mask)
			delete(at, i.Position.Offset)
			return nil
		},
		missing: func(i Item, why string) {
			at[i.Position.Offset].Gone = why
			delete(at, i.Position.Offset)
		},
	}
	other, err := d.cluster.remade(ctx, log)
	if err == nil && !other {
		err = r.read(ctx, items, len(items) == 1)
	}
	if other || errors.Is(err, errRemade) {
		for _, e := range at {
			e.Gone = whyRemade
		}
		return nil
	}
	return err
}
