package targets

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"delay-scheduler/internal/targets/state"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

// GuestPoll is how soon a Guest should ask again after Take has allowed nothing.
const GuestPoll = 20 * time.Millisecond

// Guest lets a sender outside the group, such as a replay, obey pauses and take a share of rate limits. It is safe for
// concurrent use.
type Guest struct {
	member  *Member
	stop    context.CancelFunc
	running sync.WaitGroup
}

type guestGroup struct{ id string }

func (g guestGroup) MemberID() string { return g.id }
func (guestGroup) Size() int          { return 1 }

// Join returns a Guest that follows the state topic until it is closed. Close it before the Service.
func (s *Service) Join() *Guest {
	ctx, stop := context.WithCancel(context.Background())
	g := &Guest{member: NewMember(s.config, s.topic.Cluster, s.topic.Admin, guestGroup{"guest-" + rand.Text()}, s.log), stop: stop}
	g.running.Go(func() { g.member.Run(ctx) })
	return g
}

// Take returns how many of n waiting records may be sent now, and counts them as sent. It does not block, and
// allows nothing until the Guest is Ready.
func (g *Guest) Take(target string, n int) (int, scheduler.Limit) {
	return g.member.Limiter.Take(target, n, kafka.BootTime())
}

// Ready reports whether the paused targets are loaded, and if not, why.
func (g *Guest) Ready() (bool, string) { return g.member.Ready() }

// Pauses returns the paused targets as last read. The caller must not change them.
func (g *Guest) Pauses() state.Pauses { return g.member.Pauses() }

// Shared reports whether the Guest can use the state topic. Otherwise the group does not know what the Guest sends, and each
// keeps a limit only for its own records.
func (g *Guest) Shared() bool {
	g.member.mu.Lock()
	defer g.member.mu.Unlock()
	return g.member.reading && !g.member.fallback
}

// Close ends the Guest's share.
func (g *Guest) Close() {
	g.stop()
	g.running.Wait()
}
