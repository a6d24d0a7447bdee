package app

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// progressWorld is a test fixture: a source with two partitions whose completed offsets do not fit in a commit.
type progressWorld struct {
	t              *testing.T
	b              testkafka.Broker
	c              config.Config
	source, target string
	rand           *rand.Rand
	due            []string // the values that must arrive
	pending        int      // the number of records that must not arrive
}

func newProgressWorld(t *testing.T, b testkafka.Broker, delivery string) *progressWorld {
	w := &progressWorld{t: t, b: b, c: *testConfig(t, b.Addrs()...), target: testkafka.UniqueName(t), rand: rand.New(rand.NewPCG(1, 2))}
	w.source = w.target + "-delay"
	w.c.Sources = w.c.Sources[:1]
	w.c.Sources[0].Topics, w.c.Sources[0].MaxDelay = []string{w.source}, 24*time.Hour
	w.c.Delivery, w.c.Commit.MetadataLimit, w.c.Commit.Interval = delivery, offset.MinProgressLimit, 100*time.Millisecond
	w.c.Group.InstanceID, w.c.Group.DeriveInstanceID = "", false
	b.CreateTopic(w.source, 2, nil)
	b.CreateTopic(w.target, 1, nil)
	b.CreateTopic(w.target+"-dlq", 1, nil)
	return w
}

func (w *progressWorld) start() *running {
	c := w.c
	c.Sources = slices.Clone(c.Sources)
	r := runWith(w.t, &c, zaptest.NewLogger(w.t, zaptest.Level(zap.WarnLevel)))
	stop := r.stop
	ended := false
	r.stop = func() {
		if stop(); !ended {
			ended = true
			require.NoError(w.t, r.ended())
		}
	}
	w.t.Cleanup(r.stop)
	return r
}

// changeRules changes the source's delay, so that the next process cannot fall back on a commit's due times.
func (w *progressWorld) changeRules() { w.c.Sources[0].Delay += time.Second }

// write adds n records, of which a random half is due at once.
func (w *progressWorld) write(n int) {
	records := make([]*kgo.Record, n)
	for i := range records {
		value, delay := "early", "3600000"
		if w.rand.IntN(2) == 0 {
			value, delay = strconv.Itoa(len(w.due)), "0"
			w.due = append(w.due, value)
		} else {
			w.pending++
		}
		records[i] = &kgo.Record{Topic: w.source, Partition: int32(i % 2), Value: []byte(value), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(w.target)}, {Key: "delay-ms", Value: []byte(delay)},
		}}
	}
	testkafka.ProduceTo(w.t, w.b, records...)
}

// settle waits until the members have sent all due records.
func (w *progressWorld) settle(members ...*running) {
	w.t.Helper()
	awaitNil(w.t, func() error {
		partitions, pending, read := 0, 0, 0
		for _, r := range members {
			st := r.Status()
			if len(st.Partitions) == 0 {
				return fmt.Errorf("a member has no partition: %+v", st.Health)
			}
			for _, p := range st.Partitions {
				if p.Progress != "exact" || p.Held != nil {
					return fmt.Errorf("%+v: %+v", st.Health, p)
				}
				partitions, pending, read = partitions+1, pending+p.Pending, read+int(p.Position)
			}
		}
		if partitions != 2 || read != len(w.due)+w.pending || pending != w.pending {
			return fmt.Errorf("%d partitions have read %d of %d records, and %d are pending instead of %d", partitions, read, len(w.due)+w.pending, pending, w.pending)
		}
		return nil
	})
}

// awaitNil polls until check returns nil. On a timeout it fails with the last error.
func awaitNil(t *testing.T, check func() error) {
	t.Helper()
	for end := time.Now().Add(waitLimit); check() != nil; wait.Sleep(t.Context(), 100*time.Millisecond) {
		if time.Now().After(end) {
			require.NoError(t, check())
		}
	}
}

// begin starts a process and returns once its commits refer to the progress topic.
func (w *progressWorld) begin() *running {
	r := w.start()
	w.write(16_000)
	w.settle(r)
	w.awaitChains()
	return r
}

func (w *progressWorld) awaitChains() {
	w.t.Helper()
	admin := testkafka.Admin(w.t, w.b)
	require.Eventually(w.t, func() bool {
		commits, _ := admin.FetchOffsets(w.t.Context(), w.c.Group.ID)
		for _, commit := range commits[w.source] {
			if set, err := offset.Decode(commit.Metadata, offset.TopicID{}, commit.At); err != nil || !set.NeedsLoad() {
				return false
			}
		}
		return len(commits[w.source]) == 2
	}, waitLimit, 100*time.Millisecond)
}

// requireOnce stops the members, and requires that each due record arrived once and no other record arrived.
func (w *progressWorld) requireOnce(members ...*running) {
	w.t.Helper()
	for _, r := range members {
		r.stop()
	}
	testkafka.Produce(w.t, w.b, &kgo.Record{Topic: w.target, Value: []byte("end")})
	var got []string
	for _, r := range testkafka.ReadAll(w.t, w.b, w.target, len(w.due)+1, waitLimit, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		got = append(got, string(r.Value))
	}
	want := append(slices.Clone(w.due), "end")
	slices.Sort(got)
	slices.Sort(want)
	require.True(w.t, slices.Equal(want, got), "%d records arrived and %d are due, or they differ", len(got), len(want))
}

func (r *running) awaitTrouble(reason, text string) {
	r.t.Helper()
	awaitNil(r.t, func() error {
		h := r.health.now()
		if !slices.ContainsFunc(h.Degraded, func(d kafkaio.Trouble) bool { return d.Reason == reason && strings.Contains(d.Detail, text) }) {
			return fmt.Errorf("no %s with %q in %+v", reason, text, h)
		}
		return nil
	})
}

// forge writes n copies of a real progress record to every partition of the progress topic.
func (w *progressWorld) forge(real *kgo.Record, n int) {
	var records []*kgo.Record
	for i := range 3 * n {
		records = append(records, &kgo.Record{Topic: w.c.ProgressTopic(), Partition: int32(i % 3), Key: real.Key, Value: real.Value[:len(real.Value)-i/3%2]})
	}
	testkafka.ProduceTo(w.t, w.b, records...)
}

// aRecord returns the largest record of the progress topic.
func (w *progressWorld) aRecord() *kgo.Record {
	all := testkafka.ReadOn(w.t, w.b, w.c.ProgressTopic(), 3, waitLimit, 50*time.Millisecond)
	return slices.MaxFunc(all, func(a, b *kgo.Record) int { return len(a.Value) - len(b.Value) })
}

func (w *progressWorld) truncate() {
	admin := testkafka.Admin(w.t, w.b)
	ends, err := admin.ListEndOffsets(w.t.Context(), w.c.ProgressTopic())
	require.NoError(w.t, err)
	deleted, err := admin.DeleteRecords(w.t.Context(), ends.Offsets())
	require.NoError(w.t, err)
	require.NoError(w.t, deleted.Error())
}

func (w *progressWorld) deleteTopic() { w.b.DeleteTopic(w.c.ProgressTopic()) }

// replaceTopic deletes the topic, and waits until a running member has created it again.
func (w *progressWorld) replaceTopic() {
	admin, name := testkafka.Admin(w.t, w.b), w.c.ProgressTopic()
	old, err := admin.ListTopics(w.t.Context(), name)
	require.NoError(w.t, err)
	_, err = admin.DeleteTopic(w.t.Context(), name)
	require.NoError(w.t, err)
	require.Eventually(w.t, func() bool {
		topics, _ := admin.ListTopics(w.t.Context(), name)
		return len(topics[name].Partitions) > 0 && topics[name].ID != old[name].ID
	}, waitLimit, 100*time.Millisecond)
}

func eachDelivery(t *testing.T, test func(t *testing.T, delivery string)) {
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			test(t, delivery)
		})
	}
}

func TestRollingConfigChangeCausesNoDuplicates(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, delivery string) {
		testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
			w := newProgressWorld(t, b, delivery)
			one, two := w.begin(), w.start()
			w.forge(w.aRecord(), 5)
			w.write(4000)
			w.settle(one, two)

			w.changeRules()
			w.c.Progress.Topic = w.target + ".progress"
			b.CreateTopic(w.c.Progress.Topic, 1, map[string]string{"cleanup.policy": "compact"})
			one.stop()
			one = w.start()
			w.write(4000)
			two.stop()
			two = w.start()
			w.settle(one, two)
			w.requireOnce(one, two)
		})
	})
}

func TestLosingProgressTopicWhileRunningCausesNoDuplicates(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*progressWorld){"deleted": (*progressWorld).replaceTopic, "truncated": (*progressWorld).truncate} {
		for traffic, n := range map[string]int{"busy": 8000, "idle": 0} {
			t.Run(name+" and "+traffic, func(t *testing.T) {
				t.Parallel()
				testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
					w := newProgressWorld(t, b, "at-least-once")
					r := w.begin()
					lose(w)
					w.write(n)
					w.settle(r)
					r.stop()
					w.changeRules()
					r = w.start()
					w.settle(r)
					w.requireOnce(r)
				})
			})
		}
	}
}

func TestProgressTopicIsRecreatedDuringShutdown(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newProgressWorld(t, b, "at-least-once")
	w.c.Shutdown.DrainTimeout = time.Hour
	r := w.begin()
	busy := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.ThrottlingQuotaExceeded, Count: -1})
	w.deleteTopic()
	w.write(8000)
	w.settle(r)
	r.awaitTrouble("progress", "")
	go func() {
		for r.health.now().Why != "stopping" && wait.Sleep(t.Context(), 10*time.Millisecond) {
			continue
		}
		busy.Remove()
	}()
	r.stop()
	w.changeRules()
	r = w.start()
	w.settle(r)
	w.requireOnce(r)
}

func TestRestartHoldsRecordsIfProgressTopicIsLost(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*progressWorld){
		"deleted": (*progressWorld).deleteTopic, "truncated": (*progressWorld).truncate,
		"forged": func(w *progressWorld) {
			real := w.aRecord()
			w.deleteTopic()
			w.b.CreateTopic(w.c.ProgressTopic(), 3, nil)
			w.forge(real, 50)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
				w := newProgressWorld(t, b, "at-least-once")
				w.begin().stop()
				lose(w)
				w.changeRules()
				r := w.start()
				r.awaitTrouble("held", "progress")
				w.requireOnce(r)
			})
		})
	}
}

func TestMemberIsDegradedUntilProgressTopicIsReadable(t *testing.T) {
	t.Parallel()
	for text, begin := range map[string]func(b *testkafka.FakeCluster, topic string) (end func()){
		"grant Read": func(b *testkafka.FakeCluster, topic string) func() {
			return b.Fault(kfake.Fault{Topic: topic, Err: kerr.TopicAuthorizationFailed, Count: -1}).Remove
		},
		"have a leader": func(b *testkafka.FakeCluster, topic string) func() {
			return b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: topic, Partitions: []int32{0, 1}, Err: kerr.NotLeaderForPartition, Count: -1}).Remove
		},
	} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			b := testkafka.Fake(t)
			w := newProgressWorld(t, b, "at-least-once")
			w.begin().stop()
			end := begin(b, w.c.ProgressTopic())
			w.changeRules()
			w.write(100)
			r := w.start()
			r.awaitTrouble("progress", text)
			r.stop()
			r = w.start()
			r.awaitTrouble("progress", text)
			end()
			w.settle(r)
			w.requireOnce(r)
		})
	}
}

func TestRunningMemberOutlastsLossOfAccessToProgressTopic(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, delivery string) {
		for text, begin := range map[string]func(*testkafka.FakeCluster, *progressWorld) (end func()){
			"is denied": func(b *testkafka.FakeCluster, w *progressWorld) func() {
				return b.Fault(kfake.Fault{Topic: w.c.ProgressTopic(), Err: kerr.TopicAuthorizationFailed, Count: -1}).Remove
			},
			"grant Create": func(b *testkafka.FakeCluster, w *progressWorld) func() {
				defer w.deleteTopic()
				return b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.TopicAuthorizationFailed, Count: -1}).Remove
			},
		} {
			t.Run(text, func(t *testing.T) {
				t.Parallel()
				b := testkafka.Fake(t)
				w := newProgressWorld(t, b, delivery)
				r := w.begin()
				end := begin(b, w)
				w.write(8000)
				r.awaitTrouble("progress", text)
				r.awaitNotReady(text)
				if delivery == "at-least-once" { // Exactly-once waits once its commit is full.
					w.settle(r)
				}
				end()
				r.awaitReady()
				w.settle(r)
				r.stop()
				w.changeRules()
				r = w.start()
				w.settle(r)
				w.requireOnce(r)
			})
		}
	})
}

// The progress partition in use loses its leader, while another partition keeps one.
func TestProgressWritesAvoidLeaderlessPartition(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	w := newProgressWorld(t, b, "at-least-once")
	r := w.begin()
	b.Leaderless(w.c.ProgressTopic(), 0)
	b.Leaderless(w.c.ProgressTopic(), 1)
	w.write(8000)
	w.settle(r)
	r.stop()
	w.changeRules()
	r = w.start()
	w.settle(r)
	w.requireOnce(r)
}

func TestRestartDuringOutageOfProgressTopicDelivers(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, delivery string) {
		b := testkafka.Fake(t)
		w := newProgressWorld(t, b, delivery)
		w.write(20)
		r := w.start()
		w.settle(r)
		r.stop()

		b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets}, Topic: w.c.ProgressTopic(), Err: kerr.NotLeaderForPartition, Count: -1})
		w.write(20)
		r = w.start()
		r.awaitReady()
		w.settle(r)
		w.requireOnce(r)
	})
}
