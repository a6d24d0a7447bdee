// Package diskcache keeps pending records on a local disk in due order, so that a prefetch need not search the log for them.
// It is only a cache: the caller reads from Kafka whatever a lookup does not return.
//
// # Writing
//
// A Partition divides the offsets of its pending records into sections of a few MiB, and forgets those that were written in due
// order. When a section loses payloads from memory, a background goroutine fills it: it reads the section from Kafka, sorts it
// by due time and offset, and writes it as one run. A run consists of encrypted blocks (file.go), each of which takes one
// or a few pages of a file that all partitions share. The file has no name, and the key never leaves the process.
//
// While sending waits for a backlog to be read, sections end with the reader's batches and are filled from those (batch_fill.go).
//
// # Space
//
// A block is freed when its last record ends. If a run does not fit, the blocks that are due last are evicted, in any partition.
// A section is filled again when lookups reach its evicted records.
// The free space of the file system is measured before each run and every second, and blocks are evicted to keep a reserve free.
//
// # Ownership
//
// A partition's loop owns the section that is still growing. Cache.mu guards the other sections and the pages, and is never held
// during I/O. Only Lookup.Read, Partition.FillFromBatch and Cache.Close wait for the disk, and each has a timeout.
package diskcache
