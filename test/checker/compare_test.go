package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func faultless() rules {
	return rules{window: time.Second, murmur: javaPartition, partitions: 3, dlq: "a-dlq"}
}

func judgeOne(r rules, w sourceRecord, copies ...arrived) Result {
	return judge(map[int]sourceRecord{1: w}, map[int][]arrived{1: copies}, r)
}

// headers parses a list such as "a=1 empty= null".
func headers(list string) (out []kgo.RecordHeader) {
	for field := range strings.FieldsSeq(list) {
		key, v, found := strings.Cut(field, "=")
		h := text(key, v)
		if !found {
			h.Value = nil
		}
		out = append(out, h)
	}
	return out
}

const (
	ownHeaders    = "t=1 t=2 empty= null "
	originHeaders = " original-topic=a-delay original-partition=1 original-offset=1"
	expiryHeaders = " dlq-reason=EXPIRED dlq-detail=why dlq-time=1" + originHeaders
)

// outcomes is a record from a source with max_lateness, and each correct form in which it can arrive.
type outcomes struct {
	source                   sourceRecord
	delivery, letter, replay arrived
}

func newOutcomes(keyAndValue []byte) outcomes {
	w, _ := good(1)
	w.lateness = 1000
	w.record.Key = keyAndValue
	w.record.Value = keyAndValue
	w.record.Headers = headers(ownHeaders + "delay-name=n delay-ms=500 target-topic=a")
	record := func(list string) *kgo.Record {
		return &kgo.Record{Key: keyAndValue, Value: keyAndValue, Headers: headers(ownHeaders + list)}
	}
	p := javaPartition(keyAndValue, 3)
	return outcomes{
		source:   w,
		delivery: arrived{"a", p, 0, w.due, record("delay-id=a-delay/1/1/1790000000000 delay-due=1790000000500")},
		letter:   arrived{"a-dlq", 0, 7, w.due + 1001, record("dlq-name=n delay-ms=500 target-topic=a" + expiryHeaders)},
		replay:   arrived{"a-replayed", p, 0, 0, record(originHeaders + " replay-count=1 replay-time=2 replayed-from=a-dlq/0/7")},
	}
}

func TestCheckerComparesAllBytesInDeliveriesDeadLettersAndReplays(t *testing.T) {
	another := func(b []byte) []byte {
		switch {
		case b == nil:
			return []byte{}
		case len(b) == 0:
			return nil
		}
		return []byte("?")
	}
	changes := map[string]func(*kgo.Record){
		"key":             func(r *kgo.Record) { r.Key = another(r.Key) },
		"value":           func(r *kgo.Record) { r.Value = another(r.Value) },
		"repeated header": func(r *kgo.Record) { r.Headers[1].Value = []byte("1") },
		"empty header":    func(r *kgo.Record) { r.Headers[2].Value = nil },
		"null header":     func(r *kgo.Record) { r.Headers[3].Value = []byte{} },
		"header name":     func(r *kgo.Record) { r.Headers[3].Key = "Null" },
		"header order":    func(r *kgo.Record) { slices.Reverse(r.Headers[2:4]) },
		"dropped header":  func(r *kgo.Record) { r.Headers = slices.Delete(r.Headers, 3, 4) },
		"added header":    func(r *kgo.Record) { r.Headers = append(r.Headers, text("x", "")) },
	}
	verdicts := func(o outcomes) map[string]Result {
		var replay Result
		replay.checkReplay(1, o.source, []arrived{o.letter}, []arrived{o.replay})
		return map[string]Result{
			"delivery": judgeOne(faultless(), o.source, o.delivery), "dead letter": judgeOne(faultless(), o.source, o.letter), "replay": replay,
		}
	}
	for _, payload := range [][]byte{nil, {}, []byte("v")} {
		for form, v := range verdicts(newOutcomes(payload)) {
			require.True(t, v.Kept(), "%s of %#v: %v", form, payload, v)
		}
		for name, change := range changes {
			o := newOutcomes(payload)
			change(o.delivery.record)
			change(o.letter.record)
			change(o.replay.record)
			for form, v := range verdicts(o) {
				require.Equal(t, 1, v.Changed, "%s in the %s of %#v", name, form, payload)
			}
		}
	}
}
