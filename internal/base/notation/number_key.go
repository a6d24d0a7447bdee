package notation

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
)

// NumberKeys returns the keys that Java's LongSerializer and IntegerSerializer write for a decimal number, or nil for any other key.
func NumberKeys(key []byte) [][]byte {
	n, err := strconv.ParseInt(string(key), 10, 64)
	if err != nil {
		return nil
	}
	long := binary.BigEndian.AppendUint64(nil, uint64(n))
	if n < math.MinInt32 || n > math.MaxInt32 {
		return [][]byte{long}
	}
	return [][]byte{long, long[4:]}
}

// NumberHint returns advice for a search by a decimal number, if a record has one of its NumberKeys.
func NumberHint(number, found []byte) string {
	kind := "long"
	if len(found) == 4 {
		kind = "integer"
	}
	return fmt.Sprintf("%s was taken as text, but a record has it as a Java %s: search for the key %s%x.", number, kind, hexPrefix, found)
}
