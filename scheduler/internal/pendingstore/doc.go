// Package pendingstore stores the records of one source partition from reading to completion, within
// a memory budget. It does no I/O, reads no clock and belongs to one goroutine.
//
// # States
//
//	indexed       bucket.Index  not popped yet; a far or paused record has no payload
//	ready         readyQueue    due, with its payload, next to be sent
//	refetching    refetchSet    due, and waits for its payload or that of a predecessor
//	evicted       evictedQueue  due, for a lane that is too slow to need its payload yet
//	sorted        tenantQueue   due, without its payload, and waits for its tenant's turn
//	in flight     the caller    between Lane.Sent and Store.Finish
//	awaiting DLQ  dlqQueue      rejected by its target while the DLQ accepts nothing
//
// A record ends in Store.complete, Store.CompleteUnsent or Store.Cancel. A cancelled record is no longer pending, but
// its entry stays in its state until Store.Sweep or its lane discards it. The type memory
// charges the budget, except for the slots of an evicted queue, which prefetchLane charges itself.
//
// # Order
//
// A lane sends its ready records first, then the refetching ones, then the evicted ones. Among
// records with the same due time, offsets ascend along these states. In a strict lane, due times do too (order.go).
//
// The records of all lanes leave the index in one common due order. Only a paused target's backlog may be overtaken by other lanes;
// see the type pauses. A lane sorts what has left the index by due time. Without Config.DueOrder, it may sort an overdue backlog
// beyond memory by offset (order.go).
//
// A due record can move to another lane (move.go). With a tenant header, tenants get lanes (tenants.go) and take turns (turns.go).
//
// # Memory
//
// When a payload does not fit, the evictor drops payloads that are needed later, and the budget asks the other partitions to do
// the same. Store.Prefetch selects the payloads to read again before they are needed. A lane with little due has priority over a
// backlog (refetch.go). The store is full, and reading stops, if the indexes have three quarters of the budget, or if an index
// beyond its partition's share needs more memory and no payload can make way.
//
// Half of the budget is divided into the partitions' shares. The loan limit is an eighth of the budget, and at most 8 MiB.
//
//	who                  charges                                   may exceed the budget by
//	Add, Restore         a payload                                 a quarter of the share, if the partition has no other memory
//	Prepay               the payloads of the next Add calls        nothing
//	ReserveBatch         a batch that waits with the reader        nothing
//	KeepHeadroom         from a third to all of the share, unused  nothing
//	Prefetch             the next payloads of the index            nothing
//	prefetchEvicted      the next payloads of an evicted queue     their slots
//	refill               a paced or log-order lane's request       nothing
//	overdraw             a due payload                             up to a quarter of the share in payloads
//	overdraw, oversized  one sendable payload in each partition    the loan limit, and then one payload every 250 ms
//	lend                 a payload of a lane with little due       the loan limit
//	ChargeIndex          the index, the completed set, the queues  an eighth of the share; then due payloads make way
//	chargeEntries        a due record without its payload          what LimitRefetching allows
//	ChargeFound          the ids that a search of targets found    a quarter of the budget
//	SetMessage           a payload that has become a dead letter   its growth
//
// # Invariants
//
// Faults have broken each of these:
//
//   - A batch from Next stays valid until Lane.Sent, even if the queue is compacted.
//   - A record that loses its payload takes the later ones of its lane and due time with it.
//   - A refetched record waits for the earlier ones that either pass still lacks.
//   - A working target's due payloads stay in memory if Kafka may have deleted their records (mayEvictDue).
//   - A refusing lane drops a payload that it has borrowed only after offering it (evictRefused).
//   - The first waiting record of a tie can always get memory, even from a record behind it.
//   - Whatever grows with the records is charged, including maps and unused capacity, and has a limit for the whole process.
//   - No lane that waits for its target stops the reader, the index or the refetches of another lane.
//
// A change to the tuning must pass TestBacklogsCostNoMoreThanInAnyRelease in package scheduler. That test has no garbage collector,
// so also run the benchmark's rows for backlogs.
package pendingstore
