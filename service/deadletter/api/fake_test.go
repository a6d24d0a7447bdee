package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
)

// fakeOperations is a deadletter.Operations in memory.
type fakeOperations struct {
	now time.Time
	// The error trouble, if set, fails every call. The error worn, if set, fails a replay after its first record.
	trouble, worn error
	// A replay waits for a value on this channel before it sends each record. If it is nil, replays do not wait.
	turn chan struct{}
	// If shy is set, a replay reports its id only after it has sent its first record.
	shy bool
	// ids is the prefix of the replays' ids.
	ids string

	mu          sync.Mutex // guards the fields below
	incidents   []deadletter.Incident
	unreachable map[deadletter.GroupID]time.Time
	acked       map[deadletter.GroupID]bool
	replays     []deadletter.Replay
	stopped     int // replays that were told to stop
}

var noon = time.Date(2026, 3, 8, 12, 0, 0, 0, time.UTC)

// stocked returns a fakeOperations with four dead letters: three payments that timed out and one that cannot be deserialized.
func stocked() *fakeOperations {
	s := &fakeOperations{now: noon, ids: "r", unreachable: map[deadletter.GroupID]time.Time{}, acked: map[deadletter.GroupID]bool{}}
	for n := range 3 {
		s.incidents = append(s.incidents, deadletter.Incident{
			Position: delay.Position{Topic: "payments-dlq", Partition: 0, Offset: int64(n)},
			Group:    "5a1e0c77b2d94f10", State: deadletter.Open, Died: noon.Add(time.Duration(n-10) * time.Minute),
			Key: []byte(fmt.Sprintf("order-%d", n)), Size: 512, Reason: delay.ReasonMaxRetryExceeded, Detail: "attempt 6 is above max_attempts 5",
			Class: "com.example.GatewayTimeout", Message: fmt.Sprintf("no answer for order %d after 3000 ms", n), Attempts: 6,
			Born: delay.Position{Topic: "payments", Partition: 3, Offset: int64(1000 + n)}, Previous: delay.Position{Topic: "payments-retry", Partition: -1, Offset: -1},
			FirstFailure: noon.Add(-time.Hour),
		})
	}
	s.incidents = append(s.incidents, deadletter.Incident{
		Position: delay.Position{Topic: "orders-dlq", Partition: 1, Offset: 7}, Group: "5a1effffffffffff", State: deadletter.Open,
		Died: noon.Add(-2 * time.Hour), Size: 20, Reason: delay.ReasonDeserializeFailed, Message: "unexpected end of input", Attempts: -1,
	})
	return s
}

// chosen returns the incidents that a filter selects, newest first.
func (s *fakeOperations) chosen(f *deadletter.Filter) (all []*deadletter.Incident, err error) {
	if s.trouble != nil {
		return nil, s.trouble
	}
	if err := f.Validate(); err != nil {
		return nil, badRequest(err)
	}
	if f.Payload != "" {
		return nil, fmt.Errorf("%w: payload: there are none in the store", deadletter.ErrRequest)
	}
	for _, id := range f.Groups {
		if len(id) < 16 && strings.HasPrefix("5a1e", string(id)) {
			return nil, fmt.Errorf("%s: %w", id, deadletter.ErrAmbiguous)
		}
	}
	for i := range s.incidents {
		if f.Match(&s.incidents[i]) {
			all = append(all, &s.incidents[i])
		}
	}
	slices.SortStableFunc(all, func(a, b *deadletter.Incident) int { return b.Died.Compare(a.Died) })
	return all, nil
}

func (s *fakeOperations) Groups(_ context.Context, f deadletter.Filter, states []deadletter.GroupState) (groups []deadletter.Group, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.States = nil
	all, err := s.chosen(&f)
	for _, i := range all {
		n := slices.IndexFunc(groups, func(g deadletter.Group) bool { return g.ID == i.Group })
		if n < 0 {
			n = len(groups)
			groups = append(groups, deadletter.Group{
				ID: i.Group, Topic: i.Position.Topic, Reason: string(i.Reason), Class: i.Class, Pattern: deadletter.Fingerprint(i.Message), Sample: i.Message,
				State: deadletter.GroupResolved, Last: i.Died, Silence: s.unreachable[i.Group],
			})
		}
		g := &groups[n]
		g.First, g.Count, g.Keys, g.Rate = i.Died, g.Count+1, g.Keys+1, g.Rate+1
		if i.State == deadletter.Open {
			g.Open++
			g.State = deadletter.GroupOpen
			if s.acked[i.Group] {
				g.State = deadletter.GroupAcknowledged
			}
		}
	}
	groups = slices.DeleteFunc(groups, func(g deadletter.Group) bool { return len(states) > 0 && !slices.Contains(states, g.State) })
	return groups, err
}

func (s *fakeOperations) List(_ context.Context, f deadletter.Filter, o deadletter.Order) (l deadletter.Listing, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.chosen(&f)
	from, _ := strconv.Atoi(o.After)
	all = all[min(from, len(all)):]
	for _, i := range all[:min(len(all), cmp.Or(o.Most, 100))] {
		l.Incidents = append(l.Incidents, *i)
	}
	if len(l.Incidents) < len(all) {
		l.Next = strconv.Itoa(from + len(l.Incidents))
	}
	return l, err
}

func (s *fakeOperations) Get(_ context.Context, p delay.Position) (deadletter.Incident, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.chosen(&deadletter.Filter{Positions: []delay.Position{p}})
	if err != nil {
		return deadletter.Incident{}, err
	}
	if len(all) == 0 {
		return deadletter.Incident{}, fmt.Errorf("%s: %w", p, deadletter.ErrUnknown)
	}
	return *all[0], nil
}

func (s *fakeOperations) Count(_ context.Context, f deadletter.Filter) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.chosen(&f)
	return int64(len(all)), err
}

func (s *fakeOperations) Stats(_ context.Context, f deadletter.Filter) (st deadletter.Stats, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.chosen(&f)
	for _, i := range all {
		st.Total++
		st.Topics = tally(st.Topics, i.Position.Topic)
		st.Reasons = tally(st.Reasons, string(i.Reason))
	}
	return st, err
}

func tally(all []deadletter.Tally, name string) []deadletter.Tally {
	for i := range all {
		if all[i].Name == name {
			all[i].Count++
			return all
		}
	}
	return append(all, deadletter.Tally{Name: name, Count: 1})
}

func (s *fakeOperations) Change(_ context.Context, c deadletter.Change) (done deadletter.Changed, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.chosen(&c.Filter)
	to := map[deadletter.Action]deadletter.State{deadletter.Resolve: deadletter.Resolved, deadletter.Discard: deadletter.Discarded, deadletter.Reopen: deadletter.Open}
	groups := map[deadletter.GroupID]bool{}
	for _, i := range all {
		groups[i.Group] = true
		if c.Action == deadletter.Ack {
			s.acked[i.Group] = true
			continue
		}
		i.State, i.Note = to[c.Action], c.Note
		done.Incidents++
	}
	done.Groups = int64(len(groups))
	return done, err
}

func (s *fakeOperations) Silence(_ context.Context, groups []deadletter.GroupID, until time.Time, _, _ string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range groups {
		s.unreachable[id] = until
	}
	_, err := s.chosen(&deadletter.Filter{Groups: groups})
	return err
}

func (s *fakeOperations) Show(ctx context.Context, p delay.Position) (deadletter.DetailView, error) {
	i, err := s.Get(ctx, p)
	if err != nil {
		return deadletter.DetailView{}, err
	}
	e := deadletter.DetailView{Incident: i, Key: recordview.Shown{Form: recordview.FormNull}, Value: recordview.Shown{Form: recordview.FormNull}}
	if p.Topic == "orders-dlq" {
		e.Gone = "it was deleted by the topic's retention"
		return e, nil
	}
	e.Key = recordview.Shown{Form: recordview.FormText, Text: string(i.Key), Size: len(i.Key)}
	e.Value = recordview.Shown{Form: recordview.FormJSON, Text: "{\n  \"amount\": 1290\n}", Size: 15}
	e.Headers = []recordview.Shown{{Name: "trace", Form: recordview.FormText, Text: "4711", Size: 4}, {Name: "session", Form: recordview.FormText, Size: 32, Masked: true}}
	return e, nil
}

func (s *fakeOperations) ShowEach(ctx context.Context, all []deadletter.Incident, take func(deadletter.DetailView) error) error {
	for _, i := range all {
		shown, err := s.Show(ctx, i.Position)
		if err == nil {
			err = take(shown)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *fakeOperations) CheckIngest(context.Context) deadletter.IngestStatus {
	return deadletter.IngestStatus{State: deadletter.IngestCurrent}
}

func (s *fakeOperations) Retries(context.Context, *deadletter.Replay) deadletter.Retries {
	return deadletter.Retries{}
}

func (s *fakeOperations) Plan(_ context.Context, r deadletter.Request) (p deadletter.Plan, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.chosen(&r.Filter)
	for _, i := range all {
		if i.State != deadletter.Open && !r.Again {
			p.Taken++
			continue
		}
		p.Total++
		p.Topics = tally(p.Topics, i.Position.Topic)
		p.Classes = tally(p.Classes, i.Class)
		p.Targets = tally(p.Targets, cmp.Or(r.To.Topic, i.Born.Topic))
	}
	return p, err
}

func (s *fakeOperations) Replay(ctx context.Context, r deadletter.Request, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	s.mu.Lock()
	all, err := s.chosen(&r.Filter)
	if i := slices.IndexFunc(s.replays, func(r deadletter.Replay) bool { return r.State == deadletter.ReplayRunning }); err == nil && i >= 0 {
		err = fmt.Errorf("%w: %s", deadletter.ErrRunning, s.replays[i].ID)
	}
	if err != nil {
		s.mu.Unlock()
		return deadletter.Replay{}, err
	}
	id := s.ids + strconv.Itoa(len(s.replays)+1)
	begun := deadletter.Replay{ID: id, Request: r, State: deadletter.ReplayRunning, Began: s.now}
	for _, i := range all {
		if i.State == deadletter.Open || r.Again {
			i.Replay = id
			begun.Selected++
			begun.Left++
		}
	}
	s.replays = append(s.replays, begun)
	s.mu.Unlock()
	return s.send(ctx, id, watch)
}

func (s *fakeOperations) Resume(ctx context.Context, id string, _ bool, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	if _, err := s.ReplayOf(ctx, id); err != nil {
		return deadletter.Replay{}, err
	}
	s.change(id, func(r *deadletter.Replay) { r.State, r.Ended, r.Why = deadletter.ReplayRunning, time.Time{}, "" })
	return s.send(ctx, id, watch)
}

// send runs a fake replay. If the channel s.turn is set, each record waits for a value on it.
func (s *fakeOperations) send(ctx context.Context, id string, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	if !s.shy {
		watch(s.change(id, func(*deadletter.Replay) {}))
	}
	for now, _ := s.ReplayOf(context.Background(), id); now.Left > 0; {
		if s.turn != nil {
			select {
			case <-s.turn:
			case <-ctx.Done():
				s.mu.Lock()
				s.stopped++
				s.mu.Unlock()
				return s.end(id, deadletter.ReplayStopped, "somebody has stopped it"), nil
			}
		}
		now = s.change(id, func(r *deadletter.Replay) { r.Sent, r.Left = r.Sent+1, r.Left-1 })
		watch(now)
		if s.worn != nil {
			return s.end(id, deadletter.ReplayStopped, s.worn.Error()), s.worn
		}
	}
	return s.end(id, deadletter.ReplayDone, ""), nil
}

func (s *fakeOperations) end(id string, state deadletter.ReplayState, why string) deadletter.Replay {
	return s.change(id, func(r *deadletter.Replay) { r.State, r.Why, r.Ended = state, why, s.now.Add(time.Second) })
}

func (s *fakeOperations) change(id string, do func(*deadletter.Replay)) deadletter.Replay {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.replays, func(r deadletter.Replay) bool { return r.ID == id })
	do(&s.replays[i])
	return s.replays[i]
}

func (s *fakeOperations) Replays(_ context.Context, most int) ([]deadletter.Replay, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Clone(s.replays)
	slices.Reverse(all)
	return all[:min(len(all), most)], s.trouble
}

func (s *fakeOperations) ReplayOf(_ context.Context, id string) (deadletter.Replay, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.replays {
		if r.ID == id {
			return r, s.trouble
		}
	}
	return deadletter.Replay{}, cmp.Or(s.trouble, fmt.Errorf("replay %s: %w", id, deadletter.ErrUnknown))
}

func (s *fakeOperations) Close() error { return nil }
