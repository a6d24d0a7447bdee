package delay

// StrictFrom makes a parser with AutoOrder refuse an ambiguous delay only in a record that was first written at or after the
// offset. An earlier one was accepted as big-endian, and stays so. A new parser is strict from 0. It returns the previous offset.
func (p *Parser) StrictFrom(offset int64) (previous int64) {
	previous = p.strictFrom
	p.strictFrom = offset
	return previous
}

// Ambiguous reports whether rec has a delay-ms that the parser will not use, because it may have either byte order.
func (p *Parser) Ambiguous(rec *Record) bool {
	if p.rules.Integers != AutoOrder || !hasTwoReadings(Find(rec.Headers, HeaderDelayMS)) {
		return false
	}
	return max(FirstOffset(rec), 0) >= p.strictFrom // A record that is not written yet has a negative offset.
}

// hasTwoReadings reports whether v is a binary delay that is plausible in both byte orders. Eight bytes never are, because one
// reading is far above any max_delay.
func hasTwoReadings(v []byte) bool {
	if len(v) != 4 {
		return false
	}
	n := numbers{order: BigEndian}
	big, _ := n.integer(v)
	little, _ := LittleEndian.read(v)
	bothPositive := n.binary && big > 0 && little > 0
	onlyBigIsSeconds := big%1000 == 0 && little%1000 != 0
	return bothPositive && big != little && !onlyBigIsSeconds
}

// checkByteOrder refuses an otherwise valid record whose due time rests on an ambiguous delay. It comes last, so that any other
// refusal has the same text in every release.
func (p *Parser) checkByteOrder(rec *Record) *Refusal {
	if p.numbers.Absolute || !p.Ambiguous(rec) {
		return nil
	}
	p.numbers.Swapped = "" // The value is not used, so the refusal is the only report.
	v := Find(rec.Headers, HeaderDelayMS)
	big, _ := BigEndian.read(v)
	little, _ := LittleEndian.read(v)
	return malformedHere(HeaderDelayMS + " is " + decimal(big) + " as big-endian and " + decimal(little) +
		" as little-endian: send text, or set sources[].integers to big-endian (Java, Go) or little-endian (.NET)")
}
