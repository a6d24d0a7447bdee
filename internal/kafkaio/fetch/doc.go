// Package fetch reads partitions with read_committed isolation. It sends its own requests, because
// sarama's consumer hides batch offsets, the timestamp type and the last stable offset. It never
// commits, and it reports every jump in position to the receiver.
//
// # Goroutines
//
// A stream reads one partition, on a goroutine that owns its position and backoff. It fetches again only after its last batch
// has been received from its channel, which gives back-pressure. One goroutine looks up leaders. Each broker (node) has three
// kinds of pollers, each with its own connection, so that none delays the others:
//
//	tail     long polls for partitions at the end of their log
//	quick    immediate fetches for partitions that lag
//	refetch  offset ranges whose payloads the scheduler evicted (metric label "past")
//
// A poller closes a connection that it has not used for two minutes. High watermarks are requested on the client's pooled
// connections. The scheduler reads up to the high watermark before it sends a record that may have been cancelled.
//
// While no partition changes, the tail poller uses an incremental fetch session and no stream wakes up.
//
// A sparse stream leaves out the offsets that a commit lists as complete. It reads through a gap only if that is faster than
// another request, and decodes nothing in it.
//
// A refetch with a deadline (prefetch) skips unwanted batches. It queues many small reads at once, which share requests with
// other partitions' reads and use up to three connections. It reads through larger gaps only while it is behind schedule.
//
// # Memory
//
// The interceptor takes the raw records out of a response before sarama decodes it. Each stream decodes its records in steps
// of limited size (pages), and only a few streams decode at once.
//
// Decoded records point into the response's buffer, so one retained record keeps the whole buffer in memory. The buffer is
// reused once every batch from it is released. If a batch waits long for its receiver, its records are copied, which frees the
// buffer.
//
// The quick pollers of all brokers share a limit, Options.BufferBytes, on responses that are not released yet, and send no
// request while it is reached. The refetch pollers share a second limit, which bulk streams use too.
//
// # Truncation
//
// After an unclean election, or a restart that lost the last writes, new records reuse offsets that were already read. No
// fetch error says so, but the new records have a later leader epoch (KIP-320). A stream therefore fetches the last batch that
// it has read again whenever it starts, reconnects or sees a new epoch. If that batch now has a later epoch than before, the
// log was truncated, and a binary search finds where.
//
// Fetch v11 identifies topics by name, and a stream checks the topic id only when it looks up the
// leader. It can miss a topic recreated between two fetches; the commit's topic id check catches that.
package fetch
