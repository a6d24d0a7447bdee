package scheduler

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// recordedCommit is a file of testdata/predicted. Records are known by their first offset.
type recordedCommit struct {
	Now                 int64 // when the writer ended, in epoch ms
	ExactlyOnce, Carry  bool
	Keys                int64 // see fakeTopic.keys
	DelaySeconds, Limit int   // the source's delay, and the metadata limit
	Offset              int64
	Metadata            string
	Epoch               int32 // -1: none
	Log                 []recordedRow
	Sent, Cancelled     []int64
	Repeated            []int64 // the sent records that did not fit in the commit, so that its writer would repeat them too
}

// recordedRow is a record of the log. An empty key or value is the one that a fakeTopic gives.
type recordedRow struct {
	Gap     int64 // unused offsets before it
	Later   int64 // ms after the row before it, or after Now
	Key     string
	Value   []byte
	Headers []string `json:"H"` // a null header has no "="
}

// upgrade is a harness that continues from a predicted commit, and knows what is still to be sent.
type upgrade struct {
	*harness

	old     recordedCommit
	owed    map[int64]*owedRecord
	repeats []period // what at-least-once first sends in these periods may be repeated
}

// owedRecord is a record that a producer wrote. Times are in epoch ms.
type owedRecord struct {
	target    string
	notBefore int64
	name      string
	held      bool
	fromRules bool
	min, max  int // how often it must and may still be sent
}

type period struct{ from, to int64 }

// withUpgrade runs a test in both delivery modes, before the first start.
func withUpgrade(t *testing.T, name string, f func(t *testing.T, w *upgrade)) {
	t.Helper()
	for _, mode := range []string{"at-least-once", "exactly-once"} {
		t.Run(mode, func(t *testing.T) { withUpgradeIn(t, name, mode == "exactly-once", f) })
	}
}

func withUpgradeIn(t *testing.T, name string, exactlyOnce bool, f func(t *testing.T, w *upgrade)) {
	t.Helper()
	withHarness(t, func(t *testing.T, h *harness) {
		w := &upgrade{harness: h, old: readRecordedCommit(t, name), owed: map[int64]*owedRecord{}}
		w.after(time.Until(time.UnixMilli(w.old.Now)))
		w.exactlyOnce, w.out.ordered = exactlyOnce, true
		w.metadataLimit, w.source.Carry = w.old.Limit, w.old.Carry
		w.restoreDelay()
		w.restoreLog()
		w.restoreCommit()
		f(t, w)
	})
}

func readRecordedCommit(t *testing.T, name string) (c recordedCommit) {
	t.Helper()
	file, err := os.Open(filepath.Join("testdata", "predicted", name+".json.gz"))
	require.NoError(t, err)
	defer func() { require.NoError(t, file.Close()) }()
	unpacked, err := gzip.NewReader(file)
	require.NoError(t, err)
	require.NoError(t, json.NewDecoder(unpacked).Decode(&c))
	return c
}

func (w *upgrade) restoreDelay() {
	if w.old.DelaySeconds > 0 {
		w.ladder(time.Duration(w.old.DelaySeconds) * time.Second)
	}
}

func (w *upgrade) restoreCommit() {
	c := storedCommit{offset: w.old.Offset, metadata: w.old.Metadata}
	if w.old.Epoch >= 0 {
		c.epoch = offset.EpochOf(w.old.Epoch)
	}
	w.group.replace(c, nil)
}

func (w *upgrade) restoreLog() {
	w.topic.keys = w.old.Keys
	set, err := offset.Decode(w.old.Metadata, w.group.topicID, w.old.Offset)
	require.NoError(w.t, err)
	timestamp := w.old.Now
	for _, row := range w.old.Log {
		timestamp += row.Later
		w.topic.skip(row.Gap)
		at := w.putRow(timestamp, row)
		if rec := w.owed[at]; rec != nil {
			rec.held = set.Hold.Fate(at, rec.notBefore) == offset.Kept
		}
	}
	w.topic.skip(max(set.Reached()-w.topic.logEnd(), 0))
	for _, at := range slices.Concat(w.old.Sent, w.old.Cancelled) {
		w.owed[at].min, w.owed[at].max = 0, 0
	}
	for _, at := range w.old.Repeated {
		w.owed[at].max = 1
	}
}

// putRow appends a record. One that a producer wrote for a target must be sent once.
func (w *upgrade) putRow(timestamp int64, row recordedRow) int64 {
	var r delay.Record
	w.topic.putEdited(timestamp, func(stored *delay.Record) {
		for _, text := range row.Headers {
			key, value, hasValue := strings.Cut(text, "=")
			h := header(key, value)
			if !hasValue {
				h.Value = nil
			}
			stored.Headers = append(stored.Headers, h)
		}
		if row.Key != "" {
			stored.Key = []byte(row.Key)
		}
		if row.Value != nil {
			stored.Value = row.Value
		}
		r = *stored
	})
	req, ref := delay.NewParser(r.Topic, w.rules).Parse(&r)
	if row.Value != nil || ref != nil || delay.EffectOf(&r).Kind == delay.Cancels {
		return r.Offset
	}
	rec := &owedRecord{target: req.Target, notBefore: req.Due, fromRules: req.FromRules, min: 1, max: 1}
	if req.DueTooLate() {
		rec.target, rec.notBefore = "dlq", 0
	}
	for _, h := range row.Headers {
		if name, named := strings.CutPrefix(h, "delay-name="); named {
			rec.name = name
		}
	}
	w.owed[r.Offset] = rec
	return r.Offset
}

func (w *upgrade) produce(target string, wait time.Duration) {
	w.putRow(nowMilli(), recordedRow{Headers: []string{"target-topic=" + target, "delay-ms=" + strconv.FormatInt(wait.Milliseconds(), 10)}})
}

// fillIndex gives the next process less memory than the index of a recorded log needs.
func (w *upgrade) fillIndex() { w.limit, w.topic.fetchSize = 48<<10, 100 }

// mayRepeatSince allows at-least-once to repeat what was sent since a time, or was not committed then.
func (w *upgrade) mayRepeatSince(since int64) {
	if !w.exactlyOnce {
		w.repeats = append(w.repeats, period{since - (2*time.Second + w.out.ack).Milliseconds(), nowMilli()})
	}
}

func (w *upgrade) kill() {
	w.mayRepeatSince(nowMilli())
	w.crash()
}

// commitInfo describes the group's commit.
func (w *upgrade) commitInfo() offset.Info {
	_, metadata, _ := w.group.committed()
	info, err := offset.Inspect(metadata)
	require.NoError(w.t, err)
	return info
}

// finish waits until nothing is pending, and checks every delivery.
func (w *upgrade) finish() {
	w.t.Helper()
	for i := 0; i == 0 || w.status().Committed < w.topic.logEnd(); i++ {
		require.Less(w.t, i, 60, "no progress: %+v %v", w.status(), w.s.Troubles())
		w.after(10 * time.Second)
	}
	require.Equal(w.t, "exact", w.status().Progress)
	counts, excused := map[int64]int{}, map[int64]int{}
	for _, s := range w.out.all() {
		first, at := firstOffset(s.message.Value()), s.at.UnixMilli()
		rec := cmp.Or(w.owed[first], &owedRecord{notBefore: math.MinInt64})
		counts[first]++
		switch {
		case counts[first] > rec.max+excused[first]:
			w.t.Fatalf("record %d is repeated or was cancelled, and went from offset %d to %s at %d: %+v", first, s.offset, s.target, at, rec)
		case at < rec.notBefore, s.target != rec.target:
			w.t.Fatalf("record %d went to %s at %d: %+v", first, s.target, at, rec)
		case slices.ContainsFunc(w.repeats, func(p period) bool { return p.from <= at && at <= p.to }):
			excused[first]++
		}
	}
	for first, rec := range w.owed {
		if counts[first] < rec.min {
			w.t.Fatalf("record %d is lost: %+v", first, rec)
		}
	}
}
