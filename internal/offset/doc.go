// Package offset keeps track of which records of a partition are completed, in any order, and encodes that as an offset commit.
// A commit has the watermark, below which every record is complete, and the set of completed offsets above it.
//
// A Tracker follows one partition. Its caller reports each record that is read, falls due or is completed. Its Journal writes the
// completed offsets to the progress topic and into commits. After a restart, Decode and Set.Load turn the commit into a Set, and the
// partition is read again from the watermark (a "rebuild"). A Tracker restored from that Set tells which records were already done.
//
// A Set can also describe records by due time. Almost all complete in due order, so it has a "horizon" or "cutoff" up to which
// records count as done, and lists the exceptions. Every commit has such a "fallback", in case the progress topic is lost. A stored
// commit may have nothing else: it is "predicted", and a Tracker converts it as it reads the records.
//
// The files, in reading order:
//
//	tracker.go    the Tracker: reading, due and completed records
//	journal.go    what goes to the progress topic, and what into a commit
//	commit.go     a commit's pointer to the progress topic, and its fallback
//	restore.go    a rebuild
//	conversion.go the conversion of a predicted commit
//	set.go        the Set, and how two of them compare
//	hold.go       records that wait for an operator's decision
//	copies.go     cancel requests, and the verdicts on copies of pending records
//	readings.go   how headers were read in each range of offsets
//	consumer.go   the Go consumer's commits
//	format.go     the format of commit metadata
//	chain.go      the format of progress records
//	list.go       lists of offset ranges, and their encoding
//	offsetset.go  a set of offsets in memory
//
// The package reads no clock and starts no goroutine. A Tracker belongs to the goroutine that owns the partition; there are no
// locks. A Set is immutable and may be shared.
//
// A record that was neither completed nor cancelled is never reported as done, and the watermark never passes it.
package offset
