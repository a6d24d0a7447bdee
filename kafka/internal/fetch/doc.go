// Package fetch reads partitions with read_committed isolation. It sends its own requests, because
// sarama's consumer hides batch offsets, the timestamp type and the last stable offset. It never
// commits, and it reports every jump in position to the receiver.
//
// # Goroutines
//
// Each stream has a goroutine that owns its position and backoff. It fetches again only after its
// batch is received, so an unread channel is the back-pressure. One goroutine looks up leaders.
// Each broker (node) has three pollers with a connection each, so that none delays the others:
//
//	tail     long polls for partitions at the end of their log
//	quick    immediate fetches for partitions that lag
//	refetch  offset ranges whose payloads the scheduler evicted (metric label "past")
//
// A fourth connection, opened when first needed, requests high watermarks for the read barrier.
// While no partition changes, the tail poller uses a fetch session and no stream wakes up.
//
// # Memory
//
// The interceptor takes the raw records out of a response before sarama decodes it. The stream
// decodes them a page at a time, and only a few streams decode at once. Records alias the response,
// so one retained slice pins all of it.
// The buffer is reused when every page is released. A batch that waits for its receiver is copied.
// The quick pollers of all brokers send no request while their unreleased responses fill Options.BufferBytes; nor do the refetch pollers.
//
// # Truncation
//
// After an unclean election, or a restart that lost the last writes, new records reuse offsets that
// were already read. No fetch error says so, but they have a later leader epoch (KIP-320). A stream
// therefore fetches the batch before its furthest position again when it starts, reconnects or meets
// a new epoch. If that batch has a later epoch, a binary search finds the truncation point.
//
// Fetch v11 identifies topics by name, and a stream checks the topic id only when it looks up the
// leader. It can miss a topic recreated between two fetches; the commit's topic id check catches that.
package fetch
