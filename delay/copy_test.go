package delay_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

var copyTopicID = [16]byte{1, 2, 3}

// carry returns the carried copy of rec, as a consumer would read it an hour later.
func carry(rec *delay.Record) *delay.Record {
	out := delay.CopyOf(rec, copyTopicID)
	return &delay.Record{
		Topic: out.Topic, Partition: rec.Partition, Offset: rec.Offset + 1000, Timestamp: max(rec.Timestamp, base) + time.Hour.Milliseconds(),
		AppendTime: !rec.AppendTime, Key: out.Key, Value: out.Value, Headers: out.Headers,
	}
}

// sign appends a delay-carry header whose checksum is computed as README.md describes it.
func sign(rec *delay.Record, text string) *delay.Record {
	parts := [][]byte{[]byte(text), rec.Key, rec.Value}
	for _, h := range rec.Headers {
		parts = append(parts, h.Key, h.Value)
	}
	var all []byte
	for _, part := range parts {
		length := uint32(len(part))
		if part == nil {
			length = math.MaxUint32
		}
		all = append(binary.BigEndian.AppendUint32(all, length), part...)
	}
	signed := *rec
	signed.Headers = slices.Concat(rec.Headers, headers(delay.HeaderDelayCarry, fmt.Sprintf("%s crc=%08x", text, crc32.Checksum(all, crc32.MakeTable(crc32.Castagnoli)))))
	return &signed
}

func namedRecord() *delay.Record {
	rec := record("a-delay", headers("delay-ms", "86400000", "delay-name", "n", "target-topic", "a"))
	rec.Key, rec.Value = []byte("k"), []byte("v")
	return rec
}

const carryText = "v1 id=AQIDAAAAAAAAAAAAAAAAAA partition=3 of=17 first=17 CreateTime=1790000000000"

func TestCarryHeaderHasDocumentedFormat(t *testing.T) {
	t.Parallel()
	rec := namedRecord()
	want := sign(namedRecord(), carryText)
	out := delay.CopyOf(rec, copyTopicID)
	clear(rec.Key) // The fetch buffer is reused.
	clear(rec.Value)
	for _, h := range rec.Headers {
		clear(h.Key)
		clear(h.Value)
	}
	require.Equal(t, delay.Outgoing{Topic: "a-delay", Key: want.Key, Value: want.Value, Headers: want.Headers}, out)
}

func TestCopyOfACopyKeepsOriginalOffset(t *testing.T) {
	t.Parallel()
	rec := carry(carry(namedRecord()))
	c, err := delay.ReadCopy(rec)
	require.NoError(t, err)
	require.Equal(t, delay.Copy{TopicID: copyTopicID, Partition: 3, Of: 1017, First: 17, Timestamp: base}, c)
	require.Len(t, rec.Headers, 4)
	require.Equal(t, delay.Effect{Kind: delay.Replaces, Name: []byte("n"), Extended: true, Copy: true}, delay.EffectOf(rec))

	require.True(t, c.For(copyTopicID, 3))
	require.True(t, c.For([16]byte{}, 3))
	require.True(t, delay.Copy{Partition: 3}.For(copyTopicID, 3))
	require.False(t, c.For([16]byte{9}, 3))
	require.False(t, c.For([16]byte{}, 4))
}

func TestParsingCarryHeaderAllocatesNothing(t *testing.T) { //nolint:paralleltest // AllocsPerRun
	rec, p := carry(namedRecord()), delay.NewParser("a-delay", delayRules())
	require.Zero(t, testing.AllocsPerRun(100, func() {
		_, err := delay.ReadCopy(rec)
		if _, ref := p.Parse(rec); err != nil || ref != nil || !delay.EffectOf(rec).Copy {
			t.Fail()
		}
	}))
}

func TestCarriedCopyIsForwardedLikeOriginal(t *testing.T) {
	t.Parallel()
	pool := headers("delay-ms", "5000", "delay-ms", "x", "deliver-at", "1790000900000", "target-topic", "b", "target-topic", "b-delay",
		"delay-name", "n", "delay-expires-at", "1790009000000", "retry-count", "2", "first-failure-time", "1790000005000",
		"origin-time", "1789999990000", "original-topic", "a", "original-offset", "4", "delay-hops", "1", "trace", "", "delay-id", "old")
	pool = append(pool, delay.Header{Key: []byte("null")})
	blobs := [][]byte{nil, {}, []byte("bytes"), []byte("other")}
	rng, forwarded := rand.New(rand.NewPCG(1, 2)), 0
	for range 5000 {
		rules := delayRules()
		rules.Retry, rules.SourceTimestamp, rules.KeepSchedulingHeaders, rules.OriginTime = rng.IntN(2) == 0, rng.IntN(2) == 0, rng.IntN(2) == 0, rng.IntN(8) == 0
		first := record([]string{"a-delay", "a-retry"}[rng.IntN(2)], nil)
		first.Key, first.Value, first.AppendTime = blobs[rng.IntN(4)], blobs[rng.IntN(4)], rng.IntN(2) == 0
		if first.Offset = rng.Int64N(1 << 40); rng.IntN(50) == 0 {
			first.Timestamp = -1
		}
		for range rng.IntN(7) {
			first.Headers = append(first.Headers, pool[rng.IntN(len(pool))])
		}
		copied := carry(first)
		for range rng.IntN(3) {
			copied = carry(copied)
		}
		if requireSameFate(t, rules, first, copied) {
			forwarded++
		}
	}
	require.Greater(t, forwarded, 1000)
}

func requireSameFate(t *testing.T, rules *delay.Rules, first, copied *delay.Record) (forwarded bool) {
	t.Helper()
	effect, before := delay.EffectOf(first), *copied
	effect.Copy, effect.Extended = true, true
	require.Equal(t, effect, delay.EffectOf(copied))
	var q delay.Request
	var ref *delay.Refusal
	current := delay.NewParser(first.Topic, rules)
	for _, p := range []*delay.Parser{current.Released(), current} {
		q, ref = p.Parse(first)
		found := p.Last()
		got, gotRef := p.Parse(copied)
		require.Equal(t, []any{q, ref, found, p.RetryIdentity(first)}, []any{got, gotRef, p.Last(), p.RetryIdentity(copied)})
	}
	require.Equal(t, before, *copied)
	if ref != nil {
		return false
	}
	forward := func(rec *delay.Record) delay.Outgoing {
		m := delay.Pack(rec, &q, nil)
		require.Equal(t, len(m), cap(m))
		return m.Forward(rules, delay.Origin{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset, Due: q.Due}, q.Target, nil)
	}
	require.Equal(t, forward(first), forward(copied))
	return true
}

func TestCopyWithInvalidCarryHeaderOrChecksumIsRefused(t *testing.T) {
	t.Parallel()
	changed := func(change func(*delay.Record)) *delay.Record {
		rec := carry(namedRecord())
		change(rec)
		return rec
	}
	forged := func(old, with string) *delay.Record {
		return sign(namedRecord(), strings.Replace(carryText, old, with, 1))
	}
	cancel := namedRecord()
	cancel.Headers = headers("delay-cancel", "n")
	for why, records := range map[string][]*delay.Record{
		"checksum": {
			changed(func(r *delay.Record) { r.Value = []byte("w") }),
			changed(func(r *delay.Record) { r.Key, r.Value = []byte("kv"), []byte{} }),
			changed(func(r *delay.Record) { r.Headers[0].Value = []byte("0") }),
			changed(func(r *delay.Record) {
				r.Headers[3].Value = bytes.Replace(r.Headers[3].Value, []byte("of=17"), []byte("of=18"), 1)
			}),
		},
		"not the last": {changed(func(r *delay.Record) { r.Headers = append(r.Headers, headers("added", "1")...) })},
		"version":      {forged("v1", "v2"), forged("v1", "v10"), changed(func(r *delay.Record) { r.Headers[3].Value = []byte{} })},
		"unreadable": {
			forged("of=17", "of=-1"), forged("first=17", "first=-1"), forged("of=17", "of=9223372036854775807"), forged("=3", "=2147483648"),
			forged("=1790000000000", "=-2"), forged("=1790000000000", "=9223372036854775808"), forged("AQID", "AQ"), forged("AQID", "\n\n\n\n"), forged(" first=17", ""),
		},
		"cannot be a copy": {carry(cancel), carry(record("a-delay", headers("delay-control", "cancel1")))},
	} {
		for _, rec := range records {
			require.Equal(t, delay.Effect{Extended: true}, delay.EffectOf(rec), why)
			ref := refuse(t, delayRules(), rec)
			require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
			require.Contains(t, ref.Detail, why)
			// Copying the damaged record again must not make it valid.
			require.Equal(t, delay.NoEffect, delay.EffectOf(carry(rec)).Kind)
			require.Equal(t, delay.ReasonMalformedHeader, refuse(t, delayRules(), carry(rec)).Reason)
		}
	}
}

func TestFutureTimestampInCarryHeaderCannotBypassMaxDelay(t *testing.T) {
	t.Parallel()
	at := func(timestamp int64, hs ...string) *delay.Record {
		return sign(record("a-retry", headers(hs...)), strings.Replace(carryText, "1790000000000", fmt.Sprint(timestamp), 1))
	}
	limit := base + maxDelay.Milliseconds()
	require.Equal(t, limit, accept(t, delayRules(), at(limit-5, "delay-ms", "5", "target-topic", "a")).Due)
	for _, timestamp := range []int64{limit, math.MaxInt64 - 5, math.MaxInt64} {
		require.Equal(t, delay.ReasonDelayOutOfRange, refuse(t, delayRules(), at(timestamp, "delay-ms", "5", "target-topic", "a")).Reason)
		p := delay.NewParser("a-retry", retryRules())
		q, ref := p.Parse(at(timestamp, "retry-count", "1"))
		require.Nil(t, ref)
		require.NotNil(t, p.After(&q, time.Second))
	}
}

func TestDeadLetterOfCopyNamesOriginalOffset(t *testing.T) {
	t.Parallel()
	rec, rules := carry(namedRecord()), delayRules()
	q := accept(t, rules, rec)
	m := delay.Pack(rec, &q, nil).Expired(rules, q.Due)
	o := delay.Origin{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset}
	letter, pointer := m.DeadLetter(rules, o, "dlq", *m.Refusal(), base, nil), m.Pointer(o, "dlq", *m.Refusal(), base)
	for _, out := range []delay.Outgoing{letter, pointer} {
		requireHeader(t, out.Headers, delay.HeaderOriginalOffset, "17")
		requireHeader(t, out.Headers, delay.HeaderDLQCarry, string(rec.Headers[3].Value))
		requireNoHeader(t, out.Headers, delay.HeaderDelayCarry)
	}
	requireHeader(t, pointer.Headers, delay.HeaderDLQPointer, "a-delay/3/1017") // the carried copy has the payload

	for _, hs := range [][]delay.Header{letter.Headers, rec.Headers} {
		replayed, err := delay.Replay{To: "a-delay"}.Make(record("dlq", hs))
		require.NoError(t, err)
		requireNoHeader(t, replayed.Headers, delay.HeaderDelayCarry, delay.HeaderDLQCarry)
	}
	requireNoHeader(t, (&delay.Failure{At: base}).Retry(rec, "a-retry").Headers, delay.HeaderDelayCarry)
}

func FuzzCopy(f *testing.F) {
	f.Add(carryText, []byte("v"), true)
	f.Add(strings.Replace(carryText, "CreateTime=1790000000000", "LogAppendTime=9223372036854775807", 1), []byte{}, true)
	f.Add(carryText+" crc=00000000", []byte("v"), false)
	f.Fuzz(func(t *testing.T, text string, payload []byte, signed bool) {
		rec := namedRecord()
		rec.Value = payload
		if rec = sign(rec, text); !signed {
			rec.Headers[3].Value = []byte(text)
		}
		c, err := delay.ReadCopy(rec)
		require.Equal(t, err == nil, delay.EffectOf(rec).Copy)
		q, ref := delay.NewParser(rec.Topic, delayRules()).Parse(rec)
		if err != nil {
			require.Equal(t, delay.ReasonMalformedHeader, ref.Reason)
			return
		}
		if ref == nil {
			require.True(t, q.Due >= 0 && q.Due <= rec.Timestamp+maxDelay.Milliseconds(), q.Due)
		}
		again, err := delay.ReadCopy(carry(rec))
		require.NoError(t, err)
		require.Equal(t, []any{c.First, c.Timestamp, c.AppendTime}, []any{again.First, again.Timestamp, again.AppendTime})
	})
}

func TestCarryHeaderSaysWhetherRecordAwaitsOperatorDecision(t *testing.T) {
	rec := namedRecord()
	for _, held := range []bool{true, true, false} {
		out := delay.CopyOf(rec, copyTopicID)
		if held {
			out = delay.HeldCopyOf(rec, copyTopicID)
		}
		rec.Offset, rec.Headers = rec.Offset+1, out.Headers
		c, err := delay.ReadCopy(rec)
		require.NoError(t, err)
		require.Equal(t, held, c.Held)
		require.True(t, c.For(copyTopicID, rec.Partition))
		require.Equal(t, held, bytes.Contains(delay.Find(rec.Headers, delay.HeaderDelayCarry), fmt.Appendf(nil, " partition=%d ", 1_000_000_000+rec.Partition)))
	}
}

func TestCarriedCopyIsIdenticalWhetherBuiltFromMemoryOrKafka(t *testing.T) {
	appended := namedRecord()
	appended.AppendTime = true
	for _, rec := range []*delay.Record{namedRecord(), appended, carry(namedRecord()), carry(appended)} {
		m := delay.Pack(rec, &delay.Request{Expires: base}, nil)
		for _, m := range []delay.Message{m, m.Expired(delayRules(), base)} {
			unpacked := m.Record()
			unpacked.Topic, unpacked.Partition, unpacked.Offset = rec.Topic, rec.Partition, rec.Offset
			require.Equal(t, delay.CopyOf(rec, copyTopicID), delay.CopyOf(&unpacked, copyTopicID))
		}
	}
}
