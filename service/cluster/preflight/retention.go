package preflight

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The functions in this file make sure that no topic plan or advice lowers retention.ms, which could delete pending
// records. Only the command "scheduler topics retention" lowers it, because that command can wait until the change is safe.

const (
	unlimited = "-1"
	// lowerSafely is the warning appended to any advice that might tempt an operator to lower retention.ms.
	lowerSafely = "Lower it only with scheduler topics retention: Kafka deletes older records at once, even pending ones"
)

// Oldest describes a source's oldest pending record. Age is 0 if no record is pending.
type Oldest struct {
	Age time.Duration
	Err string // why the age is unknown
}

// compactOnly reports whether a topic's cleanup.policy is compact without delete. Such a topic ignores the
// retention limits, so switching it to delete could remove old records at once.
func compactOnly(configs map[string]string) bool {
	policy := configs[keyCleanup]
	return strings.Contains(policy, "compact") && !strings.Contains(policy, "delete")
}

func endCompaction(t *Topic) string {
	do := alter(t.Name, keyCleanup, "delete")
	if compactOnly(t.Configs) {
		do += fmt.Sprintf(", but first %s=-1 and %s=-1: those limits have no effect now, and would delete old records", keyRetention, keyRetentionBytes)
	}
	return do
}

// raiseRetention returns the advice to raise a source's retention.ms. The advised value is enough for every
// partition, so the findings for different partitions all advise the same value.
func (j *judge) raiseRetention(s *Source) string {
	if compactOnly(s.Configs) {
		return alter(s.Name, keyRetention, unlimited)
	}
	kept, _, _ := Retention(s.Configs)
	var age time.Duration
	for _, p := range s.Pending {
		age = max(age, min(j.Now.Sub(p.Timestamp), century))
	}
	want := wantedRetention(max(s.MaxDelay, s.longestPending()))
	if s.Carry || j.protects(s) {
		want = max(day, 2*kept)
	}
	// Round up to whole days, so that the advised value does not change each time the check runs.
	return alter(s.Name, keyRetention, millis(max(want, kept, (2*age+day-1).Truncate(day))))
}

// longestPending returns the longest delay among the pending records that were read.
func (s *Source) longestPending() (longest time.Duration) {
	for _, p := range s.Pending {
		if !p.Due.IsZero() {
			longest = max(longest, min(p.Due.Sub(p.Timestamp), century))
		}
	}
	for _, r := range s.Risks {
		longest = max(longest, r.delay())
	}
	return longest
}

// keepRecords adjusts the plan for an existing topic, so that it deletes no record sooner than the topic's current configs do.
func keepRecords(t *PlannedTopic, is map[string]string) {
	want := t.Configs[keyRetention]
	switch {
	case t.Configs[keyCleanup] != "delete":
	case is == nil:
		delete(t.Configs, keyCleanup)
		delete(t.Configs, keyRetention)
		t.RetentionReason = ""
	case compactOnly(is):
		t.Configs[keyRetention] = unlimited
		t.Configs[keyRetentionBytes] = unlimited
		t.RetentionReason = "the topic is compacted now, so it may have records of any age, and a limit would delete them"
	case want != "" && is[keyRetention] != want && fits(keyRetention, is[keyRetention], want):
		t.Configs[keyRetention] = is[keyRetention]
		planned, _, _ := Retention(map[string]string{keyRetention: want})
		t.RetentionReason = "the present value, which is kept. A new topic would get " + Long(planned)
		if t.Role == "delay" || t.Role == "retry" {
			t.RetentionReason += ". " + lowerSafely
		}
	}
}

// mayDelete reports whether setting a topic config to want could delete records, when its current value is unknown.
func mayDelete(key, want string) bool {
	return key == keyRetention && want != unlimited || key == keyCleanup && want == "delete"
}

// CarrySegment returns the longest segment.ms to allow on a source with carry: true. The scheduler repeatedly
// appends pending records to such a topic, and this value keeps at most three copies of each on disk.
func CarrySegment(retention time.Duration) time.Duration { return max(retention/4, time.Millisecond) }

// LongSegments reports whether segment.ms in configs is above a quarter of the topic's retention (see CarrySegment).
func LongSegments(configs map[string]string) bool {
	kept, limited, _ := Retention(configs)
	segment, known := segmentTime(configs)
	return limited && known && segment > CarrySegment(kept)
}

func segmentTime(configs map[string]string) (d time.Duration, known bool) {
	ms, err := strconv.ParseInt(configs[keySegment], 10, 64)
	return time.Duration(min(ms, century.Milliseconds())) * time.Millisecond, err == nil && ms > 0
}

// versions returns how many copies of a pending record can be on disk at once with carry: true, which is a
// copy's lifetime divided by the interval between copies. The lifetime is segment.ms plus 17/16 of the
// retention, allowing for the broker's cleanup delay. The interval is at least 7/16 of the retention.
func versions(retention, segment time.Duration) int64 {
	r := max(retention.Milliseconds(), 1)
	return (17*r + 16*segment.Milliseconds() + 7*r - 1) / (7 * r)
}

func (j *judge) segments(s *Source, kept time.Duration) {
	segment, known := segmentTime(s.Configs)
	if !known {
		return
	}
	found := fmt.Sprintf("%s is %s and Kafka deletes only whole segments: up to %d versions of each pending record are on disk", keySegment, Long(segment), versions(kept, segment))
	if !LongSegments(s.Configs) {
		j.add(IDCarrySegment, Pass, s.Name, found, "")
		return
	}
	do := alter(s.Name, keySegment, millis(CarrySegment(kept))) + ", or the lowest value that the cluster allows"
	oldest := Oldest{Err: s.PendingErr}
	for _, p := range s.Pending {
		oldest.Age = max(oldest.Age, j.Now.Sub(p.Timestamp))
	}
	if why := oldest.needsSegments(kept); why != "" {
		do = why
	}
	j.add(IDCarrySegment, Warn, s.Name, found, do)
}

// needsSegments returns why segment.ms must not be lowered yet, or "". Shorter segments are deleted sooner,
// so lowering segment.ms could delete an old pending record before the scheduler has appended a copy of it.
func (o *Oldest) needsSegments(retention time.Duration) string {
	const keep = "keep " + keySegment + " for now, because shorter segments are deleted sooner and "
	switch {
	case o == nil:
		return keep + "the pending records were not read"
	case o.Err != "":
		return keep + "the age of the oldest pending record is unknown: " + o.Err
	case o.Age > retention/4*3:
		return keep + "carrying is behind: the oldest pending record is " + Long(o.Age) + " old"
	}
	return ""
}

// planSegments plans segment.ms for a source with carry: true. Shorter segments only save disk space, so
// the change is optional.
func planSegments(t *PlannedTopic, is ExistingTopic) {
	kept, limited, _ := Retention(t.Configs)
	segment, known := segmentTime(is.Configs)
	want := CarrySegment(kept)
	switch {
	case !limited:
	case !t.Exists:
		t.Configs[keySegment] = millis(want)
	case !known:
	case segment <= want:
		t.Configs[keySegment] = is.Configs[keySegment]
	default:
		d := Drift{Setting: keySegment, Is: is.Configs[keySegment], Want: millis(want), Do: is.Oldest.needsSegments(kept), Optional: true}
		if d.Do == "" {
			d.Do = alter(t.Name, keySegment, d.Want)
			d.Fixable = true
		}
		t.Configs[keySegment] = d.Want
		t.Drift = append(t.Drift, d)
	}
}
