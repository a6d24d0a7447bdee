package delay

// The names that the tests in delay_test need.

const AddedHeaders = addedHeaders

var ErrNoRecord = errNoRecord

// Hops returns the delay-hops value for the forwarded record, or 0 if it gets no such header.
func (m Message) Hops() int32 { return m.parts().hops }
