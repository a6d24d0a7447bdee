package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testkafka"
)

type fixture struct {
	Topic
	t      *testing.T
	broker testkafka.Broker
	now    time.Time
}

func newFixture(t *testing.T, b testkafka.Broker) *fixture {
	cluster := connection.Options{Brokers: b.Addrs()}
	admin, err := kafkaadmin.New(cluster)
	require.NoError(t, err)
	t.Cleanup(admin.Close)
	f := &fixture{Topic: Topic{Name: testkafka.UniqueName(t), Cluster: cluster, Admin: admin, Log: zap.NewNop()}, t: t, broker: b, now: time.Now().Add(-3 * time.Hour)}
	b.CreateTopic(f.Name, 1, map[string]string{"cleanup.policy": "compact"})
	return f
}

// write appends entries that are a third of a second apart.
func (f *fixture) write(entries ...Entry) {
	var records []*kgo.Record
	for _, e := range entries {
		r := e.Record()
		f.now = f.now.Add(time.Second / 3)
		records = append(records, &kgo.Record{Topic: f.Name, Key: r.Key, Value: r.Value, Timestamp: f.now})
	}
	testkafka.Produce(f.t, f.broker, records...)
}

func (f *fixture) writeReports(process string, n int) {
	entries := make([]Entry, n)
	for i := range entries {
		entries[i].Report = &Report{Member: "m", Limits: &Limits{Process: process, Sequence: int64(i + 1)}}
	}
	f.write(entries...)
}

// load returns a reader at the topic's end, the pauses, and the process and sequence number of each report that was loaded.
func (f *fixture) load() (r *Reader, pauses Pauses, reports []string) {
	r, err := f.Open(f.t.Context())
	require.NoError(f.t, err)
	f.t.Cleanup(r.Close)
	pauses = Pauses{}
	require.NoError(f.t, r.Load(f.t.Context(), func(e Entry) {
		if !pauses.Apply(e) && e.Report.Limits != nil {
			reports = append(reports, fmt.Sprint(e.Report.Limits.Process, e.Report.Limits.Sequence))
		}
	}))
	return r, pauses, reports
}

func (f *fixture) checkpoint() Entry {
	r, _, _ := f.load()
	require.NotNil(f.t, r.Checkpoint())
	return Entry{Report: &Report{Member: "m", Checkpoint: r.Checkpoint()}}
}

func pauseOf(target string) Entry {
	return Entry{Target: target, Pause: &Pause{Since: time.UnixMilli(1).UTC(), Reason: "für <" + target + ">", Redelivery: true, Except: []string{"x"}}}
}

func pausesOf(targets ...string) Pauses {
	pauses := Pauses{}
	for _, target := range targets {
		pauses.Apply(pauseOf(target))
	}
	return pauses
}

func TestLoadReadsOnlyTheEndOfTopicWithCheckpoint(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b)
		f.write(pauseOf("kept"), pauseOf("ended"), pauseOf("ended-later"), Entry{Target: "ended"})
		f.writeReports("old", 1000)
		f.writeReports("recent", 1000)
		_, pauses, reports := f.load()
		require.Equal(t, pausesOf("kept", "ended-later"), pauses)
		require.Equal(t, []string{"old1000", "recent1000"}, reports, "only each process's last report is parsed")

		checkpoint := f.checkpoint()
		f.write(Entry{Target: "ended-later"}, checkpoint, pauseOf("new"))
		r, pauses, reports := f.load()
		require.Equal(t, pausesOf("kept", "new"), pauses)
		require.Equal(t, []string{"recent1000"}, reports)
		require.Nil(t, r.Checkpoint(), "the topic has a recent one")

		f.writeReports("next", 600)
		f.write(f.checkpoint())
		r, pauses, reports = f.load()
		require.Equal(t, pausesOf("kept", "new"), pauses, "a checkpoint that was made from a checkpoint")
		require.Equal(t, []string{"next600"}, reports)
		require.Contains(t, r.Resumes(), "ended")
	})
}

func TestLoadIgnoresCheckpointOfAnotherTopic(t *testing.T) {
	b := testkafka.Fake(t)
	original, mirror := newFixture(t, b), newFixture(t, b)
	original.write(pauseOf("original"))
	original.writeReports("p", 1000)
	mirror.write(pauseOf("mirror"))
	mirror.writeReports("p", 1000)
	mirror.write(original.checkpoint())
	_, pauses, _ := mirror.load()
	require.Equal(t, pausesOf("mirror"), pauses)
}

// Compaction keeps the last report for ever, but not the tombstone after it.
func TestLoadIgnoresCheckpointBeforeCompactedResume(t *testing.T) {
	b := testkafka.Fake(t)
	f := newFixture(t, b)
	testkafka.SetTopicConfig(t, b, f.Name, "delete.retention.ms", "0")
	f.write(pauseOf("ended"))
	f.writeReports("p", 1000)
	f.write(f.checkpoint())
	f.write(Entry{Target: "ended"})
	f.now = f.now.Add(time.Hour)
	f.write(pauseOf("kept"))
	b.Compact()
	r, pauses, _ := f.load()
	require.Empty(t, r.Resumes(), "the tombstone is gone")
	require.Equal(t, pausesOf("kept"), pauses)
}

func TestKeptResumeOutlastsItsTombstoneAndEndsNoPause(t *testing.T) {
	b := testkafka.Fake(t)
	f := newFixture(t, b)
	testkafka.SetTopicConfig(t, b, f.Name, "delete.retention.ms", "0")
	at := time.UnixMilli(5).UTC()
	f.write(Entry{Target: "a"}, Entry{Target: "a", Resumed: at}, pauseOf("b"), Entry{Target: "b", Resumed: at})
	f.write(pauseOf("c"))
	b.Compact()
	r, pauses, _ := f.load()
	require.Equal(t, map[string]Resume{"a": {At: at, Kept: at}, "b": {At: at, Kept: at}}, r.Resumes())
	require.Equal(t, pausesOf("b", "c"), pauses)
}

func FuzzCheckpoint(f *testing.F) {
	f.Add([]byte(`{"topic_id":"01000000000000000000000000000000","below":2,"tenant_ranges":[[0,1]],"records":[{"key":"pause/a","offset":1,"value":{"v":1}}]}`))
	f.Add([]byte(`{"topic_id":"01000000000000000000000000000000","below":2,"tenant_ranges":[],"records":[{"key":"report","value":{"v":1,"member":"m"}}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		last, changes, ok := parseCheckpoint(Entry{Offset: 5, Report: &Report{Checkpoint: data}}, [16]byte{1})
		require.True(t, !ok || last.Below <= 5)
		for _, c := range changes {
			require.Nil(t, c.Report)
			require.Less(t, c.Offset, last.Below)
		}
	})
}
