// Package offset keeps track of which records of a partition are completed, in any order, and encodes that as an offset commit.
// A commit has the watermark, below which every record is complete, and the set of completed records above it.
//
// A Tracker follows one partition. Its caller reports each record that is read, falls due or is completed. After a restart,
// Decode turns the commit into a Set, and the partition is read again from the watermark (a "rebuild"). A Tracker restored from
// that Set tells which of those records were already done. The set has two forms.
//
// "Exact progress" lists the completed offsets. A Journal writes them to the progress topic and into commits, and Set.Load reads
// them back. Such a commit also has a "fallback" in the second form, in case the topic is lost (rollback.go).
//
// The "prediction" needs no topic. Almost all records complete in due order, so it stores a "horizon": a due time and an offset
// up to which records count as done, also called the "due-time cutoff". The records for which the horizon is wrong are listed
// as "exceptions". Encode writes both in bounded length. A cancelled record is not listed, because a rebuild that reads the
// record also reads its cancel. Long runs of offsets without a pending record are listed, so that a rebuild can skip them.
//
// In both forms a commit stores which copies of pending records were accepted or rejected (the "verdicts"; see copies.go). It
// also stores the Hold, which stops some records from being sent until an operator has decided about them.
//
// Finally, a commit stores how delay-name headers and null headers were interpreted in each range of offsets (see Readings).
//
// To read the code, start at the type state in tracker.go, which lists a Tracker's parts. The encoder reads
// those parts and builds Sets; encode.go, pointer.go and chain.go define the stored formats. Exact progress is in exact.go and
// journal.go. The prediction is in the files prediction*.go, which a reader of exact progress can skip.
//
// The package reads no clock and starts no goroutine. A Tracker belongs to the goroutine that owns the
// partition; there are no locks. A Set is immutable and may be shared.
//
// A record that was neither completed nor cancelled is never reported as done, and the watermark never
// passes it, even when completions are dropped to make a commit fit.
package offset
