// Package bucket holds the pending records of one partition by due time, in three tiers. It also accounts
// for the memory that all partitions together may use.
//
// The near tier (near.go) holds records with their payloads. It groups them by second, so that adding one
// costs a map look-up and an append however many are pending. A second is sorted only when its first record
// is due, and is then "being drained". Seconds are only a grouping: a record is popped at its own
// millisecond, never before it, in the order of (due, offset).
//
// The far tier (far.go) holds records without payloads, in a few bytes each: enough to refetch them from the
// log in time. One key (due, offset) divides the two tiers: the payload horizon. Records before it are near.
// While memory suffices, all records are near and the horizon is Endless. It moves in two ways:
//
//   - Evict drops the payloads of the latest records when memory is short. The records move to the far tier,
//     and the horizon falls to the first of them.
//   - Promote moves the earliest far records to the near tier shortly before they are due, and the horizon
//     rises. The caller refetches their payloads and passes them to Fill. A record whose payload is missing
//     at its due time is popped without it, so it delays no other record.
//
// The paused tier is a second far tier, for lanes that cannot send. Its records do not affect the payload horizon and are never
// promoted, so they do not push other lanes' payloads out of memory. Resume moves them to the far tier. That can lower the
// horizon, so some near records may then lie beyond it for a while.
//
// The far tier sorts lazily. Records go into bins that are 256 ms to 50 days wide; the later a record is due,
// the wider its bin. A bin is a list of chunks of at most 4 KiB, without pointers. A chunk stores the
// differences between records in their order of arrival. That is nearly offset order, so most differences
// take a byte or two. Each chunk knows its smallest and greatest key.
//
// To remove the earliest records, farTier.take looks at the chunk with the smallest key. If no other chunk overlaps it, as
// in a burst at one instant, the chunk is taken whole. Otherwise farTier.split moves its records to narrower bins. A bin
// with few records is not split: it is decoded whole, and farTier.putBack stores the records that were not needed in chunks
// that do not overlap. Each PopDue also splits a few chunks that will be needed soon (farTier.presplit), so that no single
// call has to split a bin of millions.
//
// Cost is the memory of one near record. Index.Bytes is all other memory, including the far tier.
//
// The package reads no clock, imports no Kafka client and takes no lock: time is an argument. An Index, a
// Queue and an Account belong to the goroutine of one partition. All accounts share one Budget, which is atomic.
//
// Any name in this package may change in any release. docs/reference/libraries.md lists the packages for applications.
package bucket
