package deadletter

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"delay-scheduler/delay"
)

var errScanAgain = fmt.Errorf("%w: without the incident store earlier replays are unknown, so records may be sent twice. "+
	"Pass --again to accept that. Repeating the same request resumes it; a different request starts over", ErrRequest)

// scanDesk replays from the topics alone.
type scanDesk struct {
	*Scanner
	opts    DeskOptions
	cluster Cluster
	log     *zap.Logger
}

// NewScanDesk adds replays to a Scanner. Closing the Desk closes the cluster. The cluster must
// keep its Marks apart from those of replays with a store, or it would overwrite them.
func NewScanDesk(o DeskOptions, s *Scanner, c Cluster, log *zap.Logger) Desk {
	o.ReplayerOptions = o.withDefaults()
	return &scanDesk{Scanner: s, opts: o, cluster: c, log: log}
}

// Plan implements Desk.
func (d *scanDesk) Plan(ctx context.Context, r Request) (Plan, error) {
	counts := map[Bundle]int64{}
	var mu sync.Mutex // protects counts
	err := d.Read(ctx, r.Filter, func(_ *delay.Record, i *Incident) error {
		b := Bundle{
			Topic: i.Position.Topic, Class: i.Class, Born: i.Born.Topic, TargetGroup: i.TargetGroup,
			Route: i.Route, State: Open, Limited: i.Replays >= d.opts.Limit,
		}
		mu.Lock()
		defer mu.Unlock()
		counts[b]++
		return nil
	})
	if err == nil {
		err = d.checkPatterns(ctx, r.Filter.Topics)
	}
	if err != nil {
		return Plan{}, err
	}
	bundles := make([]Bundle, 0, len(counts))
	for b, n := range counts {
		b.Count = n
		bundles = append(bundles, b)
	}
	return d.opts.plan(ctx, d.cluster.Topics, r, bundles)
}

// Replay implements Desk.
func (d *scanDesk) Replay(ctx context.Context, r Request, watch func(Replay)) (Replay, error) {
	if !r.Again {
		return Replay{}, errScanAgain
	}
	p, err := d.Plan(ctx, r)
	if err == nil {
		err = problemsError(p.Problems)
	}
	if err != nil {
		return Replay{}, err
	}
	journal := &scanJournal{scanner: d.Scanner, outlets: d.cluster.Outlets}
	return NewReplayer(d.opts.ReplayerOptions, journal, d.cluster, d.log).replayAs(ctx, scanID(r), r, watch)
}

// Resume implements Desk.
func (d *scanDesk) Resume(context.Context, string, func(Replay)) (Replay, error) {
	return Replay{}, fmt.Errorf("resume a replay: %w; repeat the same request to continue", ErrNoStore)
}

// Close implements Desk.
func (d *scanDesk) Close() error {
	d.cluster.close()
	return d.Scanner.Close()
}

// scanID derives a replay id from selection and target, so that repeating a request resumes it.
func scanID(r Request) string {
	same, err := json.Marshal(Request{Filter: r.Filter, To: r.To, Force: r.Force})
	if err != nil {
		panic(err) // Every field can be encoded.
	}
	sum := sha256.Sum256(same)
	return "scan-" + hex.EncodeToString(sum[:8])
}
