package delay

import "slices"

// Header is one record header. A nil Value is a null, which differs from an empty one.
type Header struct {
	Key   []byte
	Value []byte
}

// Find gives the value of the last header of a name, which is the one that counts; nil if
// there is none.
func Find(headers []Header, name string) []byte {
	for _, h := range slices.Backward(headers) {
		if string(h.Key) == name {
			return h.Value
		}
	}
	return nil
}

// Record is a record as it was read from a source. Its slices may alias a fetch
// buffer: whoever keeps a record longer than the call packs it (see Pack).
type Record struct {
	Topic     string
	Partition int32
	Offset    int64
	// Timestamp is in epoch ms: the broker's append time when AppendTime is set,
	// else the producer's. -1 says that there is none.
	Timestamp  int64
	AppendTime bool
	Key        []byte // nil is null
	Value      []byte // nil is null
	Headers    []Header
}

// Outgoing is a record as it is produced. Its slices alias the message it was made of.
type Outgoing struct {
	Topic     string
	Key       []byte // nil is null
	Value     []byte // nil is null
	Headers   []Header
	Timestamp int64 // epoch ms; 0 means the time of sending
	Tag       any   // the sender's own; it comes back with the acknowledgement
	Placement Placement
}

// Outcome is what became of a record that was handed over to be sent.
type Outcome uint8

// The outcomes.
const (
	// Sent says that every in-sync replica of the target has the record.
	Sent Outcome = iota + 1
	// DeadLettered says the same of the dead-letter topic.
	DeadLettered
	// Returned says that the record is certainly in no log; it may be sent again.
	Returned
	// InDoubt says that no answer came before the end; the record may be in the log.
	InDoubt
	// Condemned says that the target will never take the record, and that enough others wait
	// for the dead-letter topic, which takes none at the moment. It is in no log.
	Condemned
)
