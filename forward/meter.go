package forward

// Meter follows one target's records from their hand-over to their outcome, for a rate limit. It also learns the outcome
// of records whose port was abandoned, because those can still reach the target. Dead letters do not pass through it.
// It must be safe for concurrent use, and must not block or call the Forwarder.
type Meter interface {
	// Begin counts n records that go to the producer, or begin to wait for a transaction.
	Begin(n int)
	// End is called once for each of them, at its acknowledgement or failure, or at the end of its transaction.
	// produced is false for records that were taken back before they reached the producer.
	End(n int, produced bool)
}

// UseMeters sets the function that returns a target's Meter, or nil if it needs none. Call it before the first Open.
func (f *Forwarder) UseMeters(meter func(target string) Meter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lanes.meter = meter
}

// endMetering tells the target's Meter of a record's outcome.
func (s *delivery) endMetering(produced bool) {
	if s.lane.meter != nil && s.refusal == nil {
		s.lane.meter.End(1, produced)
	}
}
