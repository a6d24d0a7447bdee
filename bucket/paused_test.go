package bucket

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// pausing applies each operation to both an index and a plain list of its records.
type pausing struct {
	t           *testing.T
	r           *rand.Rand
	x           *Index
	all         []record
	paused      map[int64]bool // by offset
	lanes       [3]bool        // true for a paused lane
	now, offset int64
	spread      int64
	charged     int64 // the sum of Cost over the near records
}

func (p *pausing) add() {
	due, same := p.now+p.r.Int64N(p.spread), p.r.IntN(2) == 0
	for range p.r.IntN(400) {
		if p.offset++; !same {
			due = p.now + p.r.Int64N(p.spread) - 500
		}
		e := Entry{Due: due, Offset: p.offset, Lane: p.r.Uint32N(3), Message: payload(p.offset)}
		p.all = append(p.all, record{e.Due, e.Offset, e.Lane})
		if p.paused[e.Offset] = p.lanes[e.Lane]; p.lanes[e.Lane] {
			p.x.AddPaused(e, p.now)
		} else if p.x.Add(e) {
			p.charged += Cost(len(e.Message))
		}
	}
}

func (p *pausing) toggle() {
	lane := p.r.Uint32N(3)
	is := func(id uint32) bool { return id == lane }
	if p.lanes[lane] = !p.lanes[lane]; p.lanes[lane] {
		freed, _ := p.x.Pause(is, p.now)
		p.charged -= freed
	} else {
		p.x.Resume(is, p.now)
	}
	for _, r := range p.all {
		if number, _ := split(r.due); r.lane == lane {
			p.paused[r.offset] = p.lanes[lane] && !p.drains(number)
		}
	}
}

func (p *pausing) drains(number int64) bool {
	for open := range p.x.near.runs {
		if number <= open {
			return true
		}
	}
	return false
}

func (p *pausing) pop(withPaused bool) {
	limit, pop, far := p.r.IntN(600), p.x.PopUnpaused, p.x.Far()
	if withPaused {
		pop = p.x.PopDue
	}
	var want, got []record
	slices.SortFunc(p.all, compareKeys)
	p.all = slices.DeleteFunc(p.all, func(r record) bool {
		leaves := len(want) < limit && r.due <= p.now && (withPaused || !p.paused[r.offset])
		if leaves {
			want = append(want, r)
		}
		return leaves
	})
	for _, e := range pop(p.now, limit, nil) {
		got, p.charged = append(got, record{e.Due, e.Offset, e.Lane}), p.charged-Cost(len(e.Message))
	}
	p.charged += int64(far-p.x.Far()) * Cost(0)
	require.Equal(p.t, want, got)
}

func (p *pausing) step() {
	switch k := p.r.IntN(12); k {
	case 0, 1, 2:
		p.add()
	case 3:
		p.toggle()
	case 4, 5, 6, 7:
		p.pop(k%2 == 0)
	case 8:
		freed, _ := p.x.Evict(p.r.Int64N(1<<16), p.now)
		p.charged -= freed
	case 9:
		for _, w := range p.x.Promote(p.r.IntN(300), math.MaxInt64, nil) {
			require.False(p.t, p.paused[w.Offset])
			p.charged += Cost(0)
		}
	case 10:
		dropped := map[int64]bool{}
		p.charged -= p.x.Sweep(func(e Entry) bool { dropped[e.Offset] = e.Offset%7 == 0; return dropped[e.Offset] })
		p.all = slices.DeleteFunc(p.all, func(r record) bool { return dropped[r.offset] })
	default:
		p.now += p.r.Int64N(p.spread/2 + 1)
	}
}

func (p *pausing) check() {
	first, paused := map[bool]int64{false: math.MaxInt64, true: math.MaxInt64}, 0
	for _, r := range p.all {
		if first[p.paused[r.offset]] = min(first[p.paused[r.offset]], r.due); p.paused[r.offset] {
			paused++
		}
	}
	sampled, charged := 0, int64(0)
	p.x.Sample(Sampler{From: -1e9, To: 1e15, Limit: 1 << 30, Record: func(_ Entry, weight int) { sampled += weight }})
	for e := range p.x.EachNear {
		charged += Cost(len(e.Message))
	}
	require.Equal(p.t, []int{len(p.all), len(p.all), paused}, []int{p.x.Len(), sampled, p.x.Paused()})
	require.Equal(p.t, charged, p.charged)
	for tier, firstDue := range map[bool]func() (int64, bool){false: p.x.NextDue, true: p.x.PausedDue} {
		due, ok := firstDue()
		require.Equal(p.t, first[tier] != math.MaxInt64, ok)
		require.True(p.t, !ok || due == first[tier])
	}
}

func TestIndexMatchesReferenceModelUnderRandomPauseAndResume(t *testing.T) {
	t.Parallel()
	r := newRand(t)
	for _, spread := range []int64{2, 900, 3000, 1_000_000} {
		for _, splitFrom := range []int{0, splitFrom} {
			p := &pausing{t: t, r: r, x: New(), paused: map[int64]bool{}, spread: spread}
			p.x.far.splitFrom, p.x.paused.splitFrom = splitFrom, splitFrom
			for i := range 200 {
				p.step()
				if p.check(); i%32 == 0 {
					verify(t, p.x)
				}
			}
		}
	}
}
