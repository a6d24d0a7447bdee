package offset

// Epoch is a partition's leader epoch. The zero value is an unknown epoch.
type Epoch struct{ plusOne int32 }

// EpochOf returns the Epoch for a leader epoch as Kafka reports it, where a negative number means unknown.
func EpochOf(number int32) Epoch { return Epoch{max(number, -1) + 1} }

// Number returns the epoch in Kafka's form, which is -1 if it is unknown.
func (e Epoch) Number() int32 { return e.plusOne - 1 }

// Known reports whether the epoch is known.
func (e Epoch) Known() bool { return e.plusOne > 0 }

// Position says how far a log was read, and is used to detect truncation (KIP-320). No record below the offset Next had a later
// leader epoch than Epoch. If one with a later epoch is found there afterwards, the log was truncated.
type Position struct {
	Next  int64
	Epoch Epoch
}

// Below returns the position after the log is truncated at end.
func (p Position) Below(end int64) Position { return Position{min(p.Next, end), p.Epoch} }
