package targets

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"

	"delay-scheduler/internal/base/boottime"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
)

// Guest lets a sender outside the group, such as a replay, obey pauses and take a share of rate limits. It is safe for
// concurrent use.
type Guest struct {
	member  *Member
	stop    context.CancelFunc
	running sync.WaitGroup
}

// guestGroup implements Group for a Guest, which is not a member of the consumer group and can only list its members.
type guestGroup struct {
	id      string
	limited []string // the patterns of the rate limits
	seats   atomic.Pointer[seats]
}

func (g *guestGroup) MemberID() string { return g.id }

func (g *guestGroup) Seats() (names, owners []string, own int, known bool) {
	if p := g.seats.Load(); p != nil {
		return p.names, p.owners, -1, true
	}
	return nil, nil, -1, false
}

// watch polls the list of the consumer group's members until ctx ends. If listing never succeeds, the Guest knows only the
// members that write reports to the state topic.
func (g *guestGroup) watch(ctx context.Context, admin *kafkaadmin.Admin, groupID string) {
	for {
		group, err := inspect.StableGroup(ctx, admin, groupID)
		described := err == nil && !inspect.Rebalancing(group)
		if described || g.seats.Load() == nil {
			names, _ := inspect.Seats(group, g.id, g.limited)
			g.seats.Store(&seats{names: names, owners: inspect.Owners(group, names)})
		}
		if !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// Join returns a Guest, with which a sender outside the consumer group obeys pauses and rate limits. The Guest reads the
// state topic until it is closed. Close it before the Service.
func (s *Service) Join() *Guest {
	ctx, stop := context.WithCancel(context.Background())
	group := &guestGroup{id: "guest-" + rand.Text(), limited: setup.LimitedPatterns(s.config)}
	g := &Guest{member: NewMember(s.config, s.topic.Cluster, s.topic.Admin, group, s.log), stop: stop}
	g.member.UseSources(s.sources)
	g.running.Go(func() { g.member.Run(ctx) })
	if len(s.config.Targets.Limits) > 0 {
		g.running.Go(func() { group.watch(ctx, s.topic.Admin, s.config.Group.ID) })
	}
	return g
}

// Take returns how many of n waiting records may be sent now, and counts them as in flight until Settle. It does not
// block, and allows nothing until the Guest is Ready.
func (g *Guest) Take(target string, n int) (int, scheduler.Limit) {
	return g.member.Limiter.Take(target, n, boottime.Now())
}

// Settle tells the Guest that all records that Take has allowed are written or have failed. They still count against the
// rate limit for one more window length.
func (g *Guest) Settle() { g.member.Limiter.settle(boottime.Now()) }

// Shared reports whether the Guest can read and write the state topic. If not, it gets no share of any rate limit.
func (g *Guest) Shared() bool {
	g.member.mu.Lock()
	reading := g.member.reading
	g.member.mu.Unlock()
	l := g.member.Limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	return reading && !l.fallback
}

// Silent returns the owners that have not recently written a rate-limit report. Each keeps an
// equal part of every limit, which can leave nothing for the Guest. Just after the Guest starts, Silent returns all owners.
func (g *Guest) Silent() (names []string) {
	l := g.member.Limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	now := boottime.Now()
	for _, name := range l.seats.owners {
		if !l.hears(name, now) {
			names = append(names, name)
		}
	}
	return names
}

// Close stops the Guest, which gives up its share of the rate limits.
func (g *Guest) Close() {
	g.stop()
	g.running.Wait()
}
