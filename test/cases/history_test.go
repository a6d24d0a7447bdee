package cases

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

const historyKeys = 24

// historyRun plays producers, a consumer and an operator. Each source record has its own header uid, by which the test finds it in
// the target and the dead-letter topic. The history does not use that header.
type historyRun struct {
	*testEnv

	random   *rand.Rand
	file     string // the configuration
	uids     int
	consumed map[string]bool // by position in the target
	soon     map[string]bool // the uids that are due during the test

	carriedBelow int64 // later records follow a copy, so they are not old to Kafka whatever their timestamps
}

func TestHistoryOfEachKeyAgreesWithAllTopics(t *testing.T) {
	t.Parallel()
	h := &historyRun{
		testEnv: newTestEnv(t, testkafka.Need(t)), random: rand.New(rand.NewPCG(testseed.Get(t), 0)),
		consumed: map[string]bool{}, soon: map[string]bool{},
	}
	// A miss proves a cancel only in a target that holds an older record.
	h.createWith("a", 3, map[string]string{"message.timestamp.type": "CreateTime", "retention.ms": "-1"})
	h.produce(&kgo.Record{Topic: h.topic("a"), Value: []byte("0"), Timestamp: time.Now().Add(-24 * time.Hour)})
	testkafka.SetTopicConfig(t, h.broker, h.topic("a"), "message.timestamp.type", "LogAppendTime")
	for _, suffix := range []string{"delay", "retry", "dlq"} {
		h.createWith(suffix, 3, map[string]string{"message.timestamp.type": "LogAppendTime", "retention.ms": "-1"})
	}
	h.createWith("old", 1, map[string]string{"retention.ms": "36000000"})
	config := fmt.Sprintf(`group: {id: %[1]s, instance_id: only, session_timeout: 60s}
sources:
  - {topics: [%[1]s-delay], names: key}
  - {topics: [%[1]s-old], names: key, carry: true, dead_letter_topic: %[1]s-dlq}
  - {topics: [%[1]s-retry], retry: {steps: [100ms, 100ms], outage: {share: 0}}}
dead_letters: {enabled: true, topics: [%[1]s-dlq], data_dir: %[2]q}`, h.name, t.TempDir())
	h.write(160)
	h.carriedBelow = h.ends("old")[0]
	p := h.start(config)
	h.file = p.cmd.Args[len(p.cmd.Args)-1]
	for round := range 4 {
		h.write(40)
		h.consume()
		if round%2 == 1 {
			p.kill()
			p = h.start(config)
		}
	}
	h.settle(p)
	h.operate()
	h.settle(p)
	h.awaitIncidents(p)
	h.command("dlq", "replay", h.topic("dlq"), "--reason", "MAX_RETRY_EXCEEDED", "--by", "ops", "--note", "OPS-1204", "--yes")
	h.settle(p)
	h.awaitIncidents(p)
	p.stop()

	topics := h.readTopics()
	seen := map[string]int{}
	for n := range historyKeys {
		h.compare(fmt.Sprint("order-", n), topics, seen)
	}
	t.Log(seen)
	for kind := range strings.FieldsSeq("scheduled failed carried rescheduled sent cancelled replaced waiting replayed EXPIRED MALFORMED_HEADER MAX_RETRY_EXCEEDED") {
		require.Positive(t, seen[kind], kind)
	}

	// The history keeps the first configuration, under which it expects other partitions and no name collisions.
	h.resetAndDrop(strings.ReplaceAll(config, "names: key", "names: partition") + "\nforward: {partitioner: crc32, timestamp: source}")
	h.compareWithTarget()
}

// resetAndDrop skips records by a reset, drops those that are then held, and lets another configuration send some more.
func (h *historyRun) resetAndDrop(config string) {
	h.write(40)
	reset := kadm.Offsets{}
	for partition, end := range h.ends("delay") {
		reset.Add(kadm.Offset{Topic: h.topic("delay"), Partition: partition, At: end, LeaderEpoch: -1})
	}
	h.write(80)
	admin := testkafka.Admin(h.t, h.broker)
	_, err := admin.LeaveGroup(h.t.Context(), kadm.LeaveGroup(h.name).InstanceIDs("only"))
	require.NoError(h.t, err)
	require.NoError(h.t, admin.CommitAllOffsets(h.t.Context(), h.name, reset))

	p := h.start(config)
	p.awaitHeld()
	h.until(p, "the drop", func() bool {
		// The command sees a partition's hold only once it is committed.
		_ = exec.Command(binary(h.t), "offsets", "accept", "--yes", "--overdue", "drop", "-c", p.cmd.Args[len(p.cmd.Args)-1]).Run()
		return !p.degraded("held")
	})
	first := h.uids
	h.write(60)
	h.until(p, "the records of the other configuration", func() bool {
		topics := h.readTopics()
		return !slices.ContainsFunc(topics.sources, func(r *kgo.Record) bool {
			uid, _ := strconv.Atoi(header(r, "uid"))
			isCertain := uid > first && h.soon[header(r, "uid")] && header(r, "delay-name") == ""
			return isCertain && topics.outcome(r) == "waiting"
		})
	})
	h.awaitIncidents(p)
	p.stop()
}

// compareWithTarget checks that the histories say "sent" for exactly the records that the target has.
func (h *historyRun) compareWithTarget() {
	target := map[string]*kgo.Record{}
	unreported := map[string]bool{}
	for _, r := range h.readTopic("a") {
		if id := header(r, "delay-id"); id != "" {
			target[placeOf(r)] = r
			unreported[id] = true
		}
	}
	notFound := 0
	for n := range historyKeys {
		events, out := h.history(fmt.Sprint("order-", n))
		for _, e := range events {
			require.NotEqual(h.t, "not_verified", e.Verification, "%s", out)
			if e.Kind == "unknown" && e.Verification == "not_found" {
				notFound++
			}
			if e.Kind == "sent" {
				r := target[e.FoundAt]
				require.NotNil(h.t, r, "%s in %s", e.DelayID, out)
				require.Equal(h.t, header(r, "delay-id"), e.DelayID)
				require.Equal(h.t, ms(r), e.FoundTimestamp.UnixMilli())
				delete(unreported, e.DelayID)
			}
		}
	}
	require.Empty(h.t, unreported)
	require.Positive(h.t, notFound)
	h.t.Logf("%d in the target, %d not found", len(target), notFound)
}

type historyEvent struct {
	Kind, Position, By, Reason, Verification string

	DelayID        string    `json:"delay_id"`
	FoundAt        string    `json:"found_at"`
	FoundTimestamp time.Time `json:"found_timestamp"`
}

func (h *historyRun) history(key string) (events []historyEvent, out []byte) {
	var history struct {
		Events []historyEvent
		Gaps   []struct{ Kind, Detail string }
	}
	out = h.command("history", "--key", key, "-o", "json")
	require.NoError(h.t, json.Unmarshal(out, &history))
	for _, gap := range history.Gaps {
		require.Equal(h.t, "forgotten", gap.Kind, gap.Detail) // Other tests leave such topics on the broker.
	}
	return history.Events, out
}

func (h *historyRun) command(args ...string) []byte {
	h.t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(binary(h.t), append(args, "-c", h.file)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(h.t, err, "%v: %s%s", args, out, &stderr)
	return out
}

func (h *historyRun) newUID(soon bool) kgo.RecordHeader {
	h.uids++
	h.soon[strconv.Itoa(h.uids)] = soon
	return text("uid", strconv.Itoa(h.uids))
}

// write produces random records. The value says how often the consumer fails.
func (h *historyRun) write(n int) {
	after := func(d time.Duration) string { return strconv.FormatInt(time.Now().Add(d).UnixMilli(), 10) }
	var records []*kgo.Record
	for range n {
		r := &kgo.Record{Topic: h.topic("delay"), Key: fmt.Append(nil, "order-", h.random.IntN(historyKeys)), Value: fmt.Append(nil, h.random.IntN(4))}
		records = append(records, r)
		if h.random.IntN(3) == 0 {
			r.Topic = h.topic("old")
			r.Timestamp = time.Now().Add(-6 * time.Hour) // over half of the retention
		}
		switch kind := h.random.IntN(12); {
		case kind < 2:
			r.Headers = append(r.Headers, text("delay-cancel", "close"))
			continue
		case kind == 2:
			r.Headers = append(r.Headers, h.newUID(true), text("delay-ms", "tomorrow?"))
		case kind == 3:
			r.Headers = append(r.Headers, h.newUID(true), text("deliver-at", after(-time.Minute)), text("delay-expires-at", after(-time.Second)))
		case kind < 8:
			r.Headers = append(r.Headers, h.newUID(false), text("deliver-at", after(20*time.Hour)))
		default:
			r.Headers = append(r.Headers, h.newUID(true), text("deliver-at", after(time.Duration(h.random.IntN(1500))*time.Millisecond)))
		}
		r.Headers = append(r.Headers, text("target-topic", h.topic("a")))
		if h.random.IntN(2) == 0 {
			r.Headers = append(r.Headers, text("delay-name", "close"))
		}
	}
	testkafka.Produce(h.t, h.broker, records...)
}

// consume fails the target's new records as their values say, and reports whether it wrote a retry. Only some retries keep the
// delay-id, so that the history cannot rely on it.
func (h *historyRun) consume() bool {
	var retries []*kgo.Record
	for _, r := range h.readTopic("a") {
		failures, _ := strconv.Atoi(header(r, "retry-count"))
		if h.consumed[placeOf(r)] || strconv.Itoa(failures) == string(r.Value) {
			continue
		}
		h.consumed[placeOf(r)] = true
		headers := []kgo.RecordHeader{
			h.newUID(true), text("original-topic", r.Topic), text("retry-count", strconv.Itoa(failures+1)), text("last-error-class", "TimeoutError"),
		}
		for _, kept := range r.Headers {
			keepsID := kept.Key == "delay-id" && r.Offset%2 == 0
			if keepsID || strings.HasPrefix(kept.Key, "replay") {
				headers = append(headers, kept)
			}
		}
		retries = append(retries, &kgo.Record{Topic: h.topic("retry"), Key: r.Key, Value: r.Value, Headers: headers})
	}
	testkafka.Produce(h.t, h.broker, retries...)
	return len(retries) > 0
}

// settle waits until every record that is due has an outcome, and every old one that waits has a copy.
func (h *historyRun) settle(p *process) {
	h.until(p, "the outcome of each due record", func() bool {
		topics := h.readTopics()
		open := slices.ContainsFunc(topics.sources, func(r *kgo.Record) bool {
			uid := header(r, "uid")
			isOld := r.Topic == h.topic("old") && r.Offset < h.carriedBelow
			awaitsCopy := isOld && !topics.copied[uid]
			return topics.outcome(r) == "waiting" && (h.soon[uid] || awaitsCopy)
		})
		return !h.consume() && !open
	})
}

func (h *historyRun) awaitIncidents(p *process) {
	h.until(p, "the ingest", func() bool {
		var stats struct{ Total int }
		p.get("/v1/dead-letters/stats", &stats)
		return stats.Total == len(h.readTopic("dlq"))
	})
}

func (h *historyRun) until(p *process, what string, condition func() bool) {
	ctx, cancel := context.WithTimeout(h.t.Context(), waitTimeout)
	defer cancel()
	require.NoError(h.t, p.Await(ctx, what, condition))
}

// operate cancels a third of the unnamed records that wait, and releases another third.
func (h *historyRun) operate() {
	topics := h.readTopics()
	waiting := slices.DeleteFunc(slices.Clone(topics.sources), func(r *kgo.Record) bool {
		return topics.outcome(r) != "waiting" || header(r, "delay-name") != ""
	})
	for first, action := range []string{"cancel", "release"} {
		args := []string{"pending", action, "--yes", "--by", "ops"}
		for i := first; i < len(waiting); i += 3 {
			args = append(args, placeOf(waiting[i]))
			h.soon[header(waiting[i], "uid")] = action == "release"
		}
		h.command(args...)
	}
}

func placeOf(r *kgo.Record) string { return fmt.Sprintf("%s/%d/%d", r.Topic, r.Partition, r.Offset) }

func (h *historyRun) readTopic(suffix string) []*kgo.Record {
	total := 0
	for _, end := range h.ends(suffix) {
		total += int(end)
	}
	if total == 0 {
		return nil
	}
	all := testkafka.ReadAll(h.t, h.broker, h.topic(suffix), total, waitTimeout, kgo.KeepControlRecords())
	return slices.DeleteFunc(all, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
}

// topicFacts is what all topics say, by uid.
type topicFacts struct {
	sources, letters           []*kgo.Record
	sent, deadLettered, copied map[string]bool
	ended                      map[string]string // "cancelled" or "replaced"
	endedAt                    map[string]int64  // the timestamp of the next record with its name
	replayed                   map[string]bool   // by the dead letter's position
}

func (h *historyRun) readTopics() *topicFacts {
	f := &topicFacts{
		sources: slices.Concat(h.readTopic("delay"), h.readTopic("old"), h.readTopic("retry")), letters: h.readTopic("dlq"),
		sent: map[string]bool{}, deadLettered: map[string]bool{}, copied: map[string]bool{}, ended: map[string]string{}, replayed: map[string]bool{},
		endedAt: map[string]int64{},
	}
	for _, r := range h.readTopic("a") {
		if header(r, "delay-id") != "" {
			f.sent[header(r, "uid")] = true
		} else {
			f.replayed[header(r, "replayed-from")] = true
		}
	}
	for _, r := range f.letters {
		f.deadLettered[header(r, "uid")] = true
	}
	named := map[string]string{}
	uids := map[string]string{}
	for _, r := range f.sources {
		uid := header(r, "uid")
		uids[placeOf(r)] = uid
		name := r.Topic + string(r.Key)
		switch {
		case header(r, "delay-carry") != "":
			f.copied[uid] = true
		case header(r, "delay-control") != "":
			var control struct{ Offsets []int64 }
			require.NoError(h.t, json.Unmarshal(r.Value, &control))
			for _, at := range control.Offsets {
				f.ended[uids[placeOf(&kgo.Record{Topic: r.Topic, Partition: r.Partition, Offset: at})]] = "cancelled"
			}
		case header(r, "delay-cancel") != "":
			f.ended[named[name]] = "cancelled"
			f.endedAt[named[name]] = ms(r)
			delete(named, name)
		case header(r, "delay-name") != "":
			f.ended[named[name]] = "replaced"
			f.endedAt[named[name]] = ms(r)
			named[name] = uid
		}
	}
	return f
}

// outcome returns what became of a record, or "" for a cancel or a copy.
func (f *topicFacts) outcome(r *kgo.Record) string {
	switch uid := header(r, "uid"); {
	case uid == "" || header(r, "delay-carry") != "":
		return ""
	case f.deadLettered[uid]:
		return "dead-lettered"
	case f.sent[uid]:
		return "sent"
	case f.ended[uid] != "":
		return f.ended[uid]
	}
	return "waiting"
}

// endedLate reports whether a cancel or replacement won although the record was due. Nothing in Kafka proves that.
func (f *topicFacts) endedLate(r *kgo.Record) bool {
	uid := header(r, "uid")
	due, _ := strconv.ParseInt(header(r, "deliver-at"), 10, 64) // A malformed record is due at once.
	return f.outcome(r) == f.ended[uid] && f.endedAt[uid] >= due
}

// compare checks a key's history against the topics, and counts its events in seen.
func (h *historyRun) compare(key string, f *topicFacts, seen map[string]int) {
	events, out := h.history(key)
	outcomes := map[string][]string{}
	shown := map[string][]string{}
	for _, e := range events {
		seen[e.Kind]++
		shown[e.Position] = append(shown[e.Position], e.Kind)
		switch e.Kind {
		case "replayed":
			require.Equal(h.t, "ops OPS-1204", e.By+" "+e.Reason)
		case "dead-lettered":
			seen[e.Reason]++
			fallthrough
		case "sent", "cancelled", "replaced", "waiting", "dropped", "unknown":
			outcomes[e.DelayID] = append(outcomes[e.DelayID], e.Kind)
		}
	}
	for _, r := range f.sources {
		if r.Key != nil {
			require.Equal(h.t, string(r.Key) == key, shown[placeOf(r)] != nil, "%s in %s", placeOf(r), out)
		}
		want := f.outcome(r)
		if string(r.Key) != key || want == "" {
			continue
		}
		id := fmt.Sprint(placeOf(r), "/", ms(r))
		got := strings.Join(slices.Compact(outcomes[id]), " ") // A kill may repeat a dead letter.
		delete(outcomes, id)
		if got == "unknown" && f.endedLate(r) {
			continue
		}
		require.Equal(h.t, want, got, "%s in %s", id, out)
	}
	require.Empty(h.t, outcomes, "outcomes of no record in %s", out)
	for _, r := range f.letters {
		var want []string
		if string(r.Key) == key {
			want = append(want, "dead-lettered")
			if f.wasReplayed(r) {
				want = append(want, "replayed")
			}
		}
		require.Equal(h.t, want, shown[placeOf(r)], "%s in %s", placeOf(r), out)
	}
}

// wasReplayed reports whether the target has a replay of a dead letter, or of a repetition with which the replay merged it.
func (f *topicFacts) wasReplayed(letter *kgo.Record) bool {
	return slices.ContainsFunc(f.letters, func(r *kgo.Record) bool { return f.replayed[placeOf(r)] && header(r, "uid") == header(letter, "uid") })
}
