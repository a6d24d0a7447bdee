package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/deadletter/internal/refetch"
	"delay-scheduler/delay"
)

// DeskOptions configure NewDesk and NewScanDesk.
type DeskOptions struct {
	ReplayerOptions
	Places
	// Mask lists the name patterns whose values Show hides.
	Mask []string
}

// storeDesk answers from a store, and uses the cluster for records and replays.
type storeDesk struct {
	Register
	store    Store
	cluster  Cluster
	replayer *Replayer
	opts     DeskOptions
}

var (
	_ Desk    = (*storeDesk)(nil)
	_ Gallery = (*storeDesk)(nil)
)

// NewDesk returns a Desk on a store. Closing it closes the store and the cluster.
func NewDesk(o DeskOptions, s Store, c Cluster, log *zap.Logger) Desk {
	o.ReplayerOptions = o.withDefaults()
	return &storeDesk{Register: s, store: s, cluster: c, replayer: NewReplayer(o.ReplayerOptions, s, c, log), opts: o}
}

// problemsError joins a plan's problems into one ErrRequest.
func problemsError(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrRequest, strings.Join(problems, "; "))
}

// Plan implements Desk.
func (d *storeDesk) Plan(ctx context.Context, r Request) (Plan, error) {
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
func (d *storeDesk) Replay(ctx context.Context, r Request, watch func(Replay)) (Replay, error) {
	p, err := d.Plan(ctx, r)
	if err == nil {
		err = problemsError(p.Problems)
	}
	if err != nil {
		return Replay{}, err
	}
	return d.replayer.Replay(ctx, r, watch)
}

// Resume implements Desk.
func (d *storeDesk) Resume(ctx context.Context, id string, watch func(Replay)) (Replay, error) {
	return d.replayer.Resume(ctx, id, watch)
}

// Replays implements Desk.
func (d *storeDesk) Replays(ctx context.Context, limit int) ([]Replay, error) {
	return d.store.Replays(ctx, limit)
}

// ReplayOf implements Desk.
func (d *storeDesk) ReplayOf(ctx context.Context, id string) (Replay, error) {
	return d.store.Replay(ctx, id)
}

// Close implements Desk.
func (d *storeDesk) Close() error {
	d.cluster.close()
	return d.store.Close()
}

// showTimeout is shorter than a replay's, because a person is waiting.
const showTimeout = 15 * time.Second

// Show implements Desk.
func (d *storeDesk) Show(ctx context.Context, p delay.Position) (Exhibit, error) {
	i, err := d.Get(ctx, p)
	if err != nil {
		return Exhibit{}, err
	}
	shown, err := d.ShowAll(ctx, []Incident{i})
	return shown[0], err
}

// ShowAll implements Gallery. Nearby offsets share a fetch.
func (d *storeDesk) ShowAll(ctx context.Context, all []Incident) ([]Exhibit, error) {
	shown := make([]Exhibit, len(all))
	logs := map[Log][]*Exhibit{}
	for i := range all {
		shown[i].Incident = all[i]
		logs[all[i].Log()] = append(logs[all[i].Log()], &shown[i])
	}
	for log, of := range logs {
		if err := d.showPartition(ctx, log, of); err != nil {
			return shown, fmt.Errorf("read %s: %w", of[0].Incident.Position, brokerError{err})
		}
	}
	return shown, nil
}

// showPartition fetches the records of one partition.
func (d *storeDesk) showPartition(ctx context.Context, log Log, shown []*Exhibit) error {
	at := make(map[int64]*Exhibit, len(shown))
	offsets := make([]int64, len(shown))
	for i, e := range shown {
		offsets[i] = e.Incident.Position.Offset
		at[offsets[i]] = e
	}
	slices.Sort(offsets)
	r := d.cluster.refetcher(log, showTimeout)
	r.Found = func(_ context.Context, rec *delay.Record) error {
		e := at[rec.Offset]
		*e = Exhibited(e.Incident, rec, d.opts.Mask)
		delete(at, rec.Offset)
		return nil
	}
	r.Missing = func(offset int64, why string) {
		at[offset].Gone = why
		delete(at, offset)
	}
	recreated, err := d.cluster.recreated(ctx, log)
	if err == nil && !recreated {
		err = r.Read(ctx, offsets, len(offsets) == 1)
	}
	if recreated || errors.Is(err, refetch.ErrRecreated) {
		for _, e := range at {
			e.Gone = refetch.WhyRecreated
		}
		return nil
	}
	return err
}
