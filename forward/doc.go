// Package forward sends due records to their targets. It decides when a target may be written to,
// how much may be in flight, what an error means and which records go to the DLQ. It never looks
// at due times, never commits and imports no Kafka client.
//
// Each target has a lane, and so has a failing partition of an otherwise healthy target. A failing
// lane accepts nothing until a probe succeeds, so its records wait in the caller's memory. Bytes
// in flight are bounded for each lane and in total, so unsent records of a failing lane are returned.
// A Port accepts nothing until its returned records are drained, or later ones would overtake them.
//
// A retry with conflicting origin headers keeps its lane and due time, because stored commits
// identify it by them. The Port diverts it to the DLQ.
//
// With Options.Transactional a Port keeps its records until its owner seals them for a transaction,
// whose outcome arrives through Forwarder.Acks. Only the trial records of a recovering lane go to
// the Producer, which aborts them. So a failing target stays out of the transaction that others share.
//
// A Port belongs to the goroutine of one source partition. Lanes are guarded by Forwarder.mu,
// which is never held while records are built or produced. One goroutine drops idle lanes and
// sends waiting dead letters, and each lane that is not open has one that probes the cluster.
// Lock order: Forwarder.pumping, Forwarder.mu, Port.mu.
package forward
