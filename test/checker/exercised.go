package main

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// variety says which kinds of values and batches were seen among some records.
type variety struct {
	null, empty, large bool
	codecs             [len(codecs)]bool // by Kafka's id of the codec; 0 is no compression
}

func (s *variety) add(rec *kgo.Record) {
	switch {
	case rec.Value == nil:
		s.null = true
	case len(rec.Value) == 0:
		s.empty = true
	case len(rec.Value) >= largeValue:
		s.large = true
	}
	s.codecs[rec.Attrs.CompressionType()] = true
}

// checkExercised fails a run that proves nothing about a feature that its flags ask for.
func (v *Result) checkExercised(o options) {
	if o.retention > 0 && !o.trim && (v.Copies == 0 || v.Outlived == 0) {
		v.fault(&v.Unused, "%d copies were written and %d records outlived their original: raise -delay above -retention", v.Copies, v.Outlived)
	}
	if o.expires() && v.Expired == 0 {
		v.fault(&v.Unused, "no record exceeded max_lateness: set -skewed or -lagging")
	}
	if o.pendingCancels > 0 && v.CancelAnswers.Cancelled == 0 {
		v.fault(&v.Unused, "pending cancel confirmed no cancel")
	}
	if o.replay && !(v.replayed.null && v.replayed.empty) {
		v.fault(&v.Unused, "the %d replayed records lack a null or an empty value: raise -refused", v.Replayed)
	}
	if !o.varied {
		return
	}
	if !(v.arrived.null && v.arrived.empty && v.arrived.large) {
		v.fault(&v.Unused, "the records that arrived lack a null, an empty or a large value: raise -n")
	}
	if slices.Contains(v.written.codecs[:], false) {
		v.fault(&v.Unused, "the sources lack a compression codec: raise -n")
	}
	if !slices.Contains(v.arrived.codecs[1:], true) {
		v.fault(&v.Unused, "the schedulers compressed no batch")
	}
}
