// Package pending stores the records of one source partition from reading to completion, within
// a memory budget. It does no I/O, reads no clock and belongs to one goroutine.
//
// # States
//
//	indexed       bucket.Index  not popped yet; a far or paused record has no payload
//	ready         readyQueue    due, with its payload, next to be sent
//	refetching    refetchSet    due, and waits for its payload or that of a predecessor
//	evicted       evictedQueue  due, for a lane that is too slow to need its payload yet
//	in flight     the caller    between Lane.Sent and Store.Finish
//	awaiting DLQ  dlqQueue      rejected by its target while the DLQ accepts nothing
//
// A record ends in Store.complete or Store.Cancel. A cancelled record is no longer pending, but
// its entry stays in its state until Store.Sweep or its lane discards it. Only the type memory
// charges the budget.
//
// # Order
//
// A lane sends its ready records first, then the refetching ones, then the evicted ones. Among
// records with the same due time, offsets ascend along these states.
//
// The records of all lanes leave the index in one common due order. Only a paused target's backlog may be overtaken by other lanes;
// see the type pauses.
//
// # Memory
//
// When a payload does not fit, the evictor drops payloads that are needed later, and the budget
// asks the other partitions to do the same. Store.Prefetch selects the payloads to read again
// before they are needed. Reading new records stops only when the indexes themselves no longer fit.
//
// A lane with little due has priority over a backlog (priority.go). Its payloads may exceed a full
// budget as loans (loans.go).
package pending
