package offset

// Epoch is a partition's leader epoch. The zero value is an unknown epoch.
type Epoch struct{ plusOne int32 }

// EpochOf converts Kafka's form, in which a negative number means unknown.
func EpochOf(number int32) Epoch { return Epoch{max(number, -1) + 1} }

// Number is Kafka's form: -1 if the epoch is unknown.
func (e Epoch) Number() int32 { return e.plusOne - 1 }

// Known says whether there is an epoch.
func (e Epoch) Known() bool { return e.plusOne > 0 }

// Position is how far a log was read: no record below Next had a later leader epoch than
// Epoch. If such a record is found there later, the log was truncated (KIP-320).
type Position struct {
	Next  int64
	Epoch Epoch
}

// Below is what remains of the position when the log is truncated at end.
func (p Position) Below(end int64) Position { return Position{min(p.Next, end), p.Epoch} }
