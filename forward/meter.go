package forward

// Meter counts one target's records in flight, for a rate limit. It is told when records are sent and when they get their
// outcome. That includes the records of a port that was closed or abandoned, because they can still reach the target. Dead
// letters are not counted. A Meter must be safe for concurrent use, and must not block or call the Forwarder.
type Meter interface {
	// Begin counts n records that go to the producer, or begin to wait for a transaction.
	Begin(n int)
	// End reports that n records counted by Begin are no longer in flight: they were acknowledged, they failed, or their
	// transaction ended. Each record is reported once. produced is false for records that were taken back before they reached the
	// producer.
	End(n int, produced bool)
}

// UseMeters sets the function that returns a target's Meter. That function returns nil for a target without a rate limit. Call
// UseMeters before the first Open.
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
