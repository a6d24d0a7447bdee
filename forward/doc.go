// Package forward sends due records to their targets. It decides when a target may be written to, how
// much may be in flight, what an error means and which records go to the DLQ. It never looks at due
// times, never commits and imports no Kafka client.
//
// Each target has a lane, which holds its sending state. A failing partition of an otherwise healthy target gets a lane of its
// own (it is "isolated"). A failing lane is "parked": it accepts nothing until a probe, a metadata request, succeeds. Meanwhile
// its records wait in the caller's memory. Bytes in flight are bounded for each lane and in total, so a failing lane frees its
// part by handing its unsent records back to the caller. A Port accepts nothing until the caller has collected those with Drain,
// or later records would overtake them.
//
// The Forwarder connects four parts, each with its own state:
//
//   - laneTable creates, finds, isolates and evicts lanes.
//   - admission shares the in-flight capacity among lanes and ports.
//   - prober parks failing lanes, probes them and lets them send again.
//   - dlqQueues holds the records that wait for a dead-letter topic.
//
// A record goes from Port.Send through admission.go to the Producer, and its result comes back through forwarder.go.
//
// A retry record whose headers disagree about its original topic goes to the DLQ. The caller still passes it to Send for its
// target at its due time, because commits track the record by that target and due time. The Port then diverts it to the DLQ.
//
// With Options.Transactional, a Port collects records until the caller takes them for a transaction with Seal. The outcome
// arrives through Forwarder.Acks. The Producer gets only the few "trial" records that test a recovering target, and aborts them.
// So a failing target stays out of the transaction that other targets share.
//
// A Port belongs to its owner, the goroutine of one source partition. Forwarder.mu guards the lanes and
// all four parts, and is never held while records are built or produced. A maintenance goroutine drops
// idle lanes and sends queued dead letters, and each parked or new lane has a goroutine that probes the
// cluster. Lock order: Forwarder.dlqSending, Forwarder.mu, Port.mu.
//
// Any name in this package but Ack and Error may change in any release. docs/reference/libraries.md lists the packages for
// applications.
package forward
