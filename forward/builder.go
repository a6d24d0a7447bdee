package forward

import "delay-scheduler/delay"

const (
	// usualHeaders is the initial estimate of a forwarded record's headers: delay-id, delay-due and a few original ones.
	usualHeaders = 5
	// usualValues estimates the size in bytes of the header values that the scheduler adds to a record. It covers
	// the partition, offset, timestamp and due time in decimal, but not the source topic's name.
	usualValues = 42
	// maxHeaders limits how many headers are preallocated for each record.
	maxHeaders = 32
)

// builder builds outgoing records. Their headers share one buffer, sized from the records of the previous send.
type builder struct {
	now         int64
	out         []delay.Outgoing
	space       delay.Space
	headers     int               // total number of headers built
	partitioner delay.Partitioner // the target's partitioner
}

func (b *builder) add(s *delivery) {
	o := delay.Origin{Topic: s.port.topic, Partition: s.port.partition, Offset: s.entry.Offset, Due: s.entry.Due}
	m := s.entry.Message
	target := s.lane.target
	var out delay.Outgoing
	switch {
	case s.refusal == nil:
		out = m.Forward(s.port.rules, o, target, &b.space)
		out.Placement = m.Place(b.partitioner, target)
	case s.pointer:
		out = m.Pointer(o, target, *s.refusal, b.now)
	default:
		out = m.DeadLetter(s.port.rules, o, target, *s.refusal, b.now, &b.space)
	}
	b.headers += len(out.Headers)
	out.Tag = s
	b.out = append(b.out, out)
}
