package ownership

import (
	"context"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/cluster/setup"
)

// team is a group of one member that lists the topic by name.
type team struct {
	id        string
	member    *Member // nil while it is stopped
	announced map[string]string
	reading   bool
	committed bool
}

// world is a cluster in which the other teams go on between any two requests of a search.
type world struct {
	fakeCluster

	t         *testing.T
	rand      *rand.Rand
	teams     []*team
	searching map[*team]bool
	calm      bool // no team stops
}

func (w *world) DescribeGroup(_ context.Context, group string) (state kafkaadmin.GroupState, _ error) {
	defer w.interleave()
	for _, t := range w.teams {
		if t.id == group && t.member != nil {
			s := &kafkaadmin.Subscription{Topics: []string{topic}, Announced: t.announced, Assigned: map[string][]int32{topic: {0, 1}}}
			state.Members = []kafkaadmin.GroupMember{{Subscription: s}}
		}
	}
	return state, nil
}

func (w *world) Subscribers(context.Context, []string) (groups []string, _ error) {
	defer w.interleave()
	for _, t := range w.teams {
		if t.member != nil {
			groups = append(groups, t.id)
		}
	}
	return groups, nil
}

func (w *world) LastCommitted(_ context.Context, group string, _ ...string) (map[string]map[int32]connection.Committed, error) {
	defer w.interleave()
	for _, t := range w.teams {
		if t.id == group && t.committed {
			return map[string]map[int32]connection.Committed{topic: {0: {}}}, nil
		}
	}
	return map[string]map[int32]connection.Committed{}, nil
}

type commitsSeen []evidence.OtherCommit

func (commitsSeen) Continue(context.Context) error { return nil }

func (c commitsSeen) AddTo(f *evidence.Facts, _ evidence.Partition, _ error) { f.Others = c }

func (w *world) interleave() {
	if w.rand.IntN(3) == 0 {
		w.step(w.teams[w.rand.IntN(len(w.teams))])
	}
}

func (w *world) join(t *team) {
	pairs, _ := t.member.announcement()
	t.announced = setup.Announcement(settings(t.id))
	maps.Copy(t.announced, pairs)
	t.member.topics.published(t.id)
}

func (w *world) step(t *team) {
	switch {
	case w.searching[t]:
	case t.member == nil:
		t.member = NewMember([]string{topic})
		w.join(t)
	case !w.calm && w.rand.IntN(8) == 0:
		t.member = nil
		t.reading = false
	case t.reading:
		t.committed = true
	case w.rand.IntN(3) == 0:
		w.join(t)
	default:
		w.search(t)
	}
}

func (w *world) search(t *team) {
	w.searching[t] = true
	defer delete(w.searching, t)
	f := &finder{
		config: settings(t.id), group: t.id, cluster: w, member: t.member, topics: &t.member.topics, predecessors: w,
		named: func(string) bool { return true },
		searchOthers: func([]evidence.Partition) evidence.Search {
			var seen commitsSeen
			for _, other := range w.teams {
				if other != t && other.committed {
					seen = append(seen, evidence.OtherCommit{Group: other.id, Stopped: other.member == nil})
				}
			}
			return seen
		},
	}
	facts, err := ask(w.t, evidence.Lookup{Begin: f.begin})
	require.NoError(w.t, err)
	t.reading = facts.Left.Group == ""
}

func (w *world) readers() (n int) {
	for _, t := range w.teams {
		if t.reading {
			n++
		}
	}
	return n
}

func TestOneOfSeveralGroupsReadsThroughRandomRestarts(t *testing.T) {
	for seed := range testseed.Range(t, 30) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{
				fakeCluster: fakeCluster{id: offset.TopicID{1}, clean: true}, t: t, rand: rand.New(rand.NewPCG(seed, 0)),
				teams: []*team{{id: "a"}, {id: "b"}, {id: "c"}}, searching: map[*team]bool{},
			}
			for i := range 600 {
				w.calm = i >= 200
				w.step(w.teams[w.rand.IntN(len(w.teams))])
				require.LessOrEqual(t, w.readers(), 1, "seed %d, step %d", seed, i)
				wait.Sleep(t.Context(), 200*time.Millisecond)
			}
			require.Equal(t, 1, w.readers(), "seed %d: all groups wait", seed)
		})
	}
}
