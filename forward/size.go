package forward

import "delay-scheduler/bucket"

const (
	// recordOverhead estimates the bytes that a record in flight needs beyond its payload: its delivery struct,
	// up to usualHeaders headers, and its share of the producer's batch.
	recordOverhead = 256
	// headerOverhead is what each further header needs, even an empty one: a delay.Header and the producer's pointer to it.
	headerOverhead = 48 + 8
)

// queuedSize returns the memory of a record whose headers are still packed.
func queuedSize(e *bucket.Entry) int64 { return int64(len(e.Message)) + recordOverhead }

// sizeOf returns the memory of a record in flight.
func sizeOf(e *bucket.Entry) int64 {
	return queuedSize(e) + int64(max(e.Message.HeaderCount()-usualHeaders, 0))*headerOverhead
}
