package forward

import (
	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// delivery is one attempt to send a record, and the Tag that the producer returns with its Ack. It is
// never reused, so a duplicate or late Ack cannot complete another record.
type delivery struct {
	entry bucket.Entry
	port  *Port
	lane  *lane
	bytes int64 // in-flight capacity that the record uses
	epoch uint32
	// second is when the record was sent, in seconds of boot time. It is the constant unsealed while the
	// record waits for a transaction.
	second  int32
	refusal *delay.Refusal // the dead-letter reason; nil if the record goes to its target

	// The small fields are adjacent to avoid padding, because this struct is allocated for every record in flight.
	isolations uint16 // lane.isolations at the time the record was accepted; differs if a target partition has failed since
	queued     bool   // the record came from the queue of dead letters, and goes back there if the send fails
	pointer    bool   // dead-letter only the record's topic, partition and offset, because its payload is too large
	trial      bool   // the record tests a recovering target under exactly-once, and is never committed

	// Protected by Port.mu.
	answered   bool // the producer has answered
	ended      bool // the outcome has been reported to the port
	outcome    delay.Outcome
	prev, next *delivery // links in the port's deliveryList
}

func (s *delivery) size() int64 {
	if s.pointer {
		return recordOverhead
	}
	return sizeOf(&s.entry)
}

// deliveryList holds a port's records from when they are accepted until Port.Drain reports them. Port.mu protects it.
type deliveryList struct {
	metrics  *metrics
	first    *delivery   // linked list of the deliveries without an outcome
	results  []*delivery // the deliveries with an outcome, for Drain
	returned int         // how many entries of the field results have the outcome delay.Returned
}

func (d *deliveryList) link(s *delivery) {
	s.next = d.first
	if d.first != nil {
		d.first.prev = s
	}
	d.first = s
}

func (d *deliveryList) end(s *delivery, o delay.Outcome) {
	d.unlink(s)
	s.outcome = o
	d.results = append(d.results, s)
	switch o {
	case delay.Returned:
		d.returned++
		d.metrics.returned.Inc()
	case delay.InDoubt:
		d.metrics.inDoubt.Inc()
	case delay.Sent, delay.DeadLettered, delay.AwaitingDLQ:
	}
}

func (d *deliveryList) unlink(s *delivery) {
	s.ended = true
	if s.prev != nil {
		s.prev.next = s.next
	} else {
		d.first = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	}
	s.prev, s.next = nil, nil
}
