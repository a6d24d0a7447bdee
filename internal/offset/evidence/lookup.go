package evidence

import "context"

// Partition is a newly assigned source partition, with the kind of its commit.
type Partition struct {
	Topic  string
	ID     int32
	Commit Commit
}

// Lookup is a source of facts beside the commit and the log. Its functions do not block, and are safe for concurrent use.
type Lookup struct {
	// Name completes the sentence "the partition waits for".
	Name   string
	Needed func(Partition) bool
	// Begin returns one search for all the partitions.
	Begin func([]Partition) Search
}

// Search is one use of a Lookup. Its methods are not called concurrently.
type Search interface {
	// Continue returns nil once the brokers have answered, even if with a refusal. After an error it may be called again.
	Continue(ctx context.Context) error
	// AddTo adds what is known of a partition so far. incomplete is nil if Continue has succeeded.
	AddTo(f *Facts, p Partition, incomplete error)
}
