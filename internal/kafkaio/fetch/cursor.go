package fetch

import "encoding/binary"

// cursor reads Kafka's wire format. A read out of bounds sets the field "bad" and returns zeros, so callers check once at the end.
type cursor struct {
	raw []byte
	at  int
	bad bool
}

func (c *cursor) left() int { return len(c.raw) - c.at }

// take returns the next n bytes without copying.
func (c *cursor) take(n int) []byte {
	if c.bad || n < 0 || n > c.left() {
		c.bad = true
		return nil
	}
	b := c.raw[c.at : c.at+n : c.at+n]
	c.at += n
	return b
}

func (c *cursor) skip(n int) { c.take(n) }

func (c *cursor) uint32() uint32 {
	if b := c.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// length reads a byte or element count, and fails if it exceeds the remaining bytes. A null count gives 0.
func (c *cursor) length() int {
	n := int(int32(c.uint32()))
	if n > c.left() {
		c.bad = true
		return 0
	}
	return max(n, 0)
}

// text reads a string with an int16 length.
func (c *cursor) text() []byte {
	if b := c.take(2); b != nil {
		return c.take(int(int16(binary.BigEndian.Uint16(b))))
	}
	return nil
}

func (c *cursor) varint() int64 {
	if !c.bad && c.at < len(c.raw) {
		if b := c.raw[c.at]; b < 0x80 { // fast path: most values take one byte
			c.at++
			return int64(b>>1) ^ -int64(b&1)
		}
	}
	v, n := binary.Varint(c.raw[c.at:])
	if c.bad || n <= 0 {
		c.bad = true
		return 0
	}
	c.at += n
	return v
}

// varbytes reads length-prefixed bytes. A negative length means null.
func (c *cursor) varbytes() []byte {
	// Fast path: keys and headers are mostly below 64 bytes, so their length is one byte with neither the sign bit nor the high bit.
	if !c.bad && c.at < len(c.raw) && c.raw[c.at]&0x81 == 0 {
		n := int(c.raw[c.at] >> 1)
		c.at++
		return c.take(n)
	}
	n := c.varint()
	if n < 0 {
		return nil
	}
	if n > int64(c.left()) {
		c.bad = true
		return nil
	}
	return c.take(int(n))
}
