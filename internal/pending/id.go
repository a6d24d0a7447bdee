package pending

import (
	"strconv"
	"strings"

	"delay-scheduler/delay"
)

// ID is a delay-id. Carrying a record does not change it.
type ID struct {
	First     delay.Position
	Timestamp int64
}

// ParseID reads topic/partition/offset/timestamp. Its error follows the name of a flag or a field.
func ParseID(text string) (*ID, error) {
	id, cut := &ID{}, strings.LastIndexByte(text, '/')
	id.First, _ = delay.ParsePosition(text[:max(cut, 0)]) // the round trip below finds every error
	id.Timestamp, _ = strconv.ParseInt(text[cut+1:], 10, 64)
	if id.First.IsZero() || id.First.Offset < 0 || id.String() != text {
		return nil, invalidf("is %.300q, must be a delay-id: topic/partition/offset/timestamp, such as orders-delay/0/42/1790000000000", text)
	}
	return id, nil
}

func (id *ID) String() string {
	return delay.Identity(id.First.Topic, id.First.Partition, id.First.Offset, id.Timestamp)
}
