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
	lane  *sharedLane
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
	txnTrial   bool   // the record tests a recovering target under exactly-once, and is never committed

	// Protected by Port.mu.
	state      deliveryState
	outcome    delay.Outcome
	prev, next *delivery // links in the port's deliveryList
}

// deliveryState says which of its two events a delivery has had: the producer's Ack, and the outcome for its port.
// They can come in either order:
//
//	outstanding -> answered -> settled
//	outstanding -> endedEarly -> settled
type deliveryState uint8

const (
	outstanding deliveryState = iota
	answered                  // the Ack has come, and the outcome is being decided
	endedEarly                // the port no longer waits for an Ack: it has stopped, or the record was never produced
	settled
)

func (st deliveryState) hasAck() bool     { return st == answered || st == settled }
func (st deliveryState) hasOutcome() bool { return st == endedEarly || st == settled }

func (st deliveryState) afterAck() deliveryState {
	if st.hasOutcome() {
		return settled
	}
	return answered
}

func (st deliveryState) afterOutcome() deliveryState {
	if st.hasAck() {
		return settled
	}
	return endedEarly
}

// sentWith reports whether two records have the same port and lane, and were sent in the same second.
func (s *delivery) sentWith(other *delivery) bool {
	return s.port == other.port && s.lane == other.lane && s.second == other.second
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
	s.state = s.state.afterOutcome()
	if s.prev != nil {
		s.prev.next = s.next
	} else {
		d.first = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	}
	s.prev = nil
	s.next = nil
}
