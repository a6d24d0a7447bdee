package delay

// Findings are what a Parser noticed in a record, beside its verdict.
type Findings struct {
	// Reread says that the first release may judge the record differently. See Parser.Released.
	Reread bool
	// Swapped names a header that was read as big-endian and looks little-endian, with the value
	// LittleEndian. Empty: there is none.
	Swapped      string
	LittleEndian int64
	// Absolute says that the record names its due time, and FromFailure that its delay counts from a
	// failure time instead of its timestamp.
	Absolute, FromFailure bool
}

// SwappedHint describes Swapped and its fix.
func (f Findings) SwappedHint() string {
	return f.Swapped + " looks byte-swapped: as little-endian it is " + decimal(f.LittleEndian) +
		"; set sources[].integers to little-endian, or send text"
}

// Last returns the findings of the latest Parse.
func (p *Parser) Last() Findings { return p.numbers.Findings }

// Released returns a parser that reads headers as the first release does: numbers are plain digits or
// binary, and neither failure times nor Kafka Streams' headers change a due time or a target. Commits
// identify a record by those two, so that release's commits have to be read with its verdicts.
func (p *Parser) Released() *Parser {
	if p.released == nil {
		p.released = NewParser(p.topic, p.rules)
		p.released.numbers.released = true
	}
	return p.released
}
