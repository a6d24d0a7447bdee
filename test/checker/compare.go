package main

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// differs describes how a delivery or dead letter differs from its source record, or returns "".
func differs(w sourceRecord, c arrived) string {
	switch {
	case c.topic != w.target:
		return fmt.Sprintf("is in %s, not in %s", c.topic, w.target)
	case c.deadLetter() || has(w.record, reasonHeader):
		return bytesDiffer(w, c, expectedOnLetter(w, c))
	}
	return bytesDiffer(w, c, expected(w))
}

// bytesDiffer compares c with the producer's key and value, and with the given headers. It describes the first difference, or
// returns "".
func bytesDiffer(w sourceRecord, c arrived, want []kgo.RecordHeader) string {
	switch {
	case !same(w.record.Key, c.record.Key):
		return "has another key"
	case !same(w.record.Value, c.record.Value):
		return "has another value"
	case len(want) != len(c.record.Headers):
		return fmt.Sprintf("has the headers %q, should have %q", c.record.Headers, want)
	}
	for i, h := range c.record.Headers {
		if h.Key != want[i].Key || !same(h.Value, want[i].Value) {
			return fmt.Sprintf("header %d is %s, should be %s", i, describe(h), describe(want[i]))
		}
	}
	return ""
}

func describe(h kgo.RecordHeader) string {
	if h.Value == nil {
		return h.Key + "=null"
	}
	return fmt.Sprintf("%s=%q", h.Key, h.Value)
}

// anyValue returns the expected header for a key that c must have, but whose value the checker cannot predict.
func anyValue(c arrived, key string) kgo.RecordHeader { return text(key, value(c.record, key)) }

// expected returns the headers that a forwarded record must have.
func expected(w sourceRecord) []kgo.RecordHeader {
	var out []kgo.RecordHeader
	for _, h := range w.record.Headers {
		switch h.Key {
		case "target-topic", "delay-ms", "next-retry-time", "deliver-at", "delay-id", "delay-due", nameHeader, cancelHeader:
		default:
			out = append(out, h)
		}
	}
	out = append(out, text("delay-id", w.id()), text("delay-due", fmt.Sprint(w.due)))
	if has(w.record, retryCountHeader) {
		out = append(out, text("retry-attempt", value(w.record, retryCountHeader)))
	}
	return out
}

func (a sourceRecord) id() string {
	return fmt.Sprintf("%s/%d/%d/%d", a.record.Topic, a.partition, a.offset, a.record.Timestamp.UnixMilli())
}

func same(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

func value(r *kgo.Record, key string) string {
	for _, h := range r.Headers {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}
