// Package offset turns completions in any order into a commit: the watermark of a partition, and the set of
// completed records above it.
//
// A Tracker follows one partition. Its caller reports each record that is read, falls due or is completed.
// After a restart, Decode turns the commit into a Set, and a Tracker restored from that Set tells which of the
// records that are read again were already done. The set has two forms.
//
// Exact progress lists offsets. A Journal writes them to the progress topic and into commits, and Set.Load
// reads them back. Such a commit is also valid for releases that know only the prediction.
//
// The prediction needs no topic. Almost all completions follow due order, so it stores a horizon (a due time
// and an offset) up to which records are done, and lists the exceptions. Encode writes that in bounded length.
// A cancelled record is not listed, because a rebuild that reads it also reads its cancel. Long runs of offsets
// without a pending record are listed, so that a rebuild can skip them.
//
// In both forms a commit has the verdicts on carried copies, and the Hold, which stops some records from
// being sent until an operator has decided about them.
//
// It also has the Readings, which say by offset how names and null headers are read.
//
// To read the code, start at the type state in tracker.go, which lists a Tracker's parts. The encoder reads
// those parts and builds Sets; encode.go, pointer.go and chain.go define the stored formats.
//
// The package reads no clock and starts no goroutine. A Tracker belongs to the goroutine that owns the
// partition; there are no locks. A Set is immutable and may be shared.
//
// A record that was neither completed nor cancelled is never reported as done, and the watermark never
// passes it, even when completions are dropped to make a commit fit.
package offset
