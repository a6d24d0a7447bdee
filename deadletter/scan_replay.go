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

// errScanAgain: what was replayed before is written down nowhere.
var errScanAgain = fmt.Errorf("%w: without the incident store earlier replays are unknown, so records may be sent twice. "+
	"Pass --again to accept that. Repeating the same request resumes it; a different request starts over", ErrRequest)

// scanDesk replays from the topics alone.
type scanDesk struct {
	*Scanner
	opts    DeskOptions
	cluster Cluster
	log     *zap.Logger
}

// NewScanDesk lets a scanner replay. The desk closes the way to the cluster. Its marks must
// not be those of replays with a store, which would lose theirs.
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
		err = refuse(p.Problems)
	}
	if err != nil {
		return Replay{}, err
	}
	roll := &scanRoll{scanner: d.Scanner, outlets: d.cluster.Outlets}
	return NewReplayer(d.opts.ReplayerOptions, roll, d.cluster, d.log).replayAs(ctx, scanID(r), r, watch)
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

// scanID is the same for the same request: what it selects and where that goes.
func scanID(r Request) string {
	same, err := json.Marshal(Request{Filter: r.Filter, To: r.To, Force: r.Force})
	if err != nil {
		panic(err) // It has nothing that cannot be written.
	}
	sum := sha256.Sum256(same)
	return "scan-" + hex.EncodeToString(sum[:8])
}
