package pending

import (
	"strconv"
	"strings"

	"delay-scheduler/delay"
)

// ID is a parsed delay-id: the position and timestamp at which a record was first written. It stays the same when the record
// is copied to a new offset, by a reschedule or by the scheduler (carry).
type ID struct {
	First     delay.Position
	Timestamp int64
}

// ParseID parses topic/partition/offset/timestamp. Its error text is meant to follow the name of a flag or
// field.
func ParseID(text string) (*ID, error) {
	id := &ID{}
	cut := strings.LastIndexByte(text, '/')
	id.First, _ = delay.ParsePosition(text[:max(cut, 0)]) // Parse errors are caught below, by comparing id.String() with text.
	id.Timestamp, _ = strconv.ParseInt(text[cut+1:], 10, 64)
	if id.First.IsZero() || id.First.Offset < 0 || id.String() != text {
		return nil, invalidf("is %.300q, must be a delay-id: topic/partition/offset/timestamp, such as orders-delay/0/42/1790000000000", text)
	}
	return id, nil
}

func (id *ID) String() string {
	return delay.Identity(id.First.Topic, id.First.Partition, id.First.Offset, id.Timestamp)
}
