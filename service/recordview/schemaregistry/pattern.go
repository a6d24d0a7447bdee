package schemaregistry

import (
	"fmt"
	"regexp"
	"time"

	"github.com/dlclark/regexp2/v2"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// maxPatternTime limits all pattern matches of one validation together, because backtracking can take exponential time.
	maxPatternTime = time.Second
	// maxBacktracking limits a match's stack to 32 MiB. The library's default fails on simple patterns with long strings.
	maxBacktracking = 4 << 20
)

// patternEngine compiles and matches the regular expressions of one JSON Schema validation.
type patternEngine struct {
	spent   time.Duration
	invalid string // the last pattern that could not be compiled
	err     error  // set if a match was aborted; the validation's result is then meaningless
}

// foreignSyntax matches constructs of Java and Go that ECMAScript without Unicode would silently read as plain characters.
var foreignSyntax = regexp.MustCompile(`\\[pPAzZQ]|\\x\{|\[:\^?[a-z]+:\]`)

// compile reads a pattern as ECMAScript with Unicode, as JSON Schema specifies. Many schemas were written for more lenient
// validators, so it falls back to ECMAScript's older syntax, and then to that of Java and Go.
func (e *patternEngine) compile(text string) (jsonschema.Regexp, error) {
	dialects := []regexp2.RegexOptions{regexp2.ECMAScript | regexp2.Unicode, regexp2.ECMAScript, regexp2.RE2}
	if foreignSyntax.MatchString(text) {
		dialects = []regexp2.RegexOptions{regexp2.ECMAScript | regexp2.Unicode, regexp2.RE2}
	}
	var err error
	for _, dialect := range dialects {
		var re *regexp2.Regexp
		if re, err = regexp2.Compile(text, dialect, regexp2.OptionMaxBacktrackingStackSize(maxBacktracking)); err == nil {
			return pattern{re, e}, nil
		}
	}
	e.invalid = text
	return nil, err
}

// pattern implements jsonschema.Regexp.
type pattern struct {
	*regexp2.Regexp
	engine *patternEngine
}

func (p pattern) MatchString(s string) bool {
	e := p.engine
	if e.err != nil {
		return false
	}
	p.MatchTimeout = maxPatternTime - e.spent
	start := time.Now()
	matches, err := p.Regexp.MatchString(s)
	e.spent += time.Since(start)
	if err != nil || e.spent >= maxPatternTime { // Do not pass on the library's error, which may quote record data.
		e.err = fmt.Errorf("the schema's pattern %.100q takes more than %v, or too much memory", p.String(), maxPatternTime)
	}
	return matches
}
