package contentfilter

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/typo"
	"delay-scheduler/service/recordview/schemaregistry"
)

// Miss explains an empty result: how many records were searched, and which field or header none of them has. noun is what the
// records are called. It returns "" if a record matched, or if none was searched.
func (m *Matcher) Miss(searched int64, noun string) string {
	if m == nil || searched == 0 || m.matched.Load() {
		return ""
	}
	sentences := []string{fmt.Sprintf("Searched %s by content, without a match.", human.Plural(searched, noun))}
	none := "None"
	if len(m.headers)+len(m.fields) > 1 || m.text != nil { // A condition is tried only if the earlier ones hold.
		none = "None that passes the other filters"
	}
	for _, c := range m.headers {
		sentences = append(sentences, c.survey.explain(fmt.Sprintf(`%s has the header "%.200s".`, none, c.name))...)
	}
	for _, c := range m.fields {
		sentences = append(sentences, c.survey.explain(fmt.Sprintf(`%s has a value at the path "%.200s".`, none, c.name))...)
	}
	if m.display.Withholds([]byte("text")) { // Any mask does.
		sentences = append(sentences, "What dead_letters.mask hides never matches.")
	}
	return strings.Join(sentences, " ")
}

// survey notes whether any record has a condition's field or header. Until one does, it looks for a similar name. It is given
// only what the mask shows.
type survey struct {
	seen  atomic.Bool
	tried atomic.Int64 // the records that were looked at before that

	mu      sync.Mutex // guards the fields below
	similar string     // written as in a filter
	cost    int        // of similar
}

const (
	// sampleStep limits the slow search for a similar name to this many records at first, and then to one in this many.
	sampleStep = 100
	// maxSimilar is the length of the longest path that is suggested.
	maxSimilar = 200
	maxTypos   = 2
)

// sample counts a record, and reports whether to look for a similar name in it.
func (s *survey) sample() bool {
	n := s.tried.Add(1)
	return n <= sampleStep || n%sampleStep == 0
}

func (s *survey) explain(absent string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.seen.Load() || s.tried.Load() == 0:
		return nil
	case s.similar == "":
		return []string{absent}
	}
	return []string{absent, `A similar one is "` + s.similar + `".`}
}

func (s *survey) suggest(name string, cost int) {
	if len(name) > maxSimilar || strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) }) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.similar == "" || cost < s.cost || cost == s.cost && name < s.similar {
		s.similar = name
		s.cost = cost
	}
}

func (c *condition) surveyHeaders(headers []delay.Header) {
	switch {
	case c.survey.seen.Load():
	case slices.ContainsFunc(headers, c.namesHeader):
		c.survey.seen.Store(true)
	case c.survey.sample():
		for _, h := range headers {
			if cost, ok := typosBetween(c.name, string(h.Key)); ok {
				c.survey.suggest(string(h.Key), cost)
			}
		}
	}
}

// surveyFields is given the scalars at the condition's path. A null does not count: an Avro union has it without its tag.
func (c *condition) surveyFields(display Display, d *schemaregistry.Decoded, scalars [][]byte) {
	if c.survey.seen.Load() {
		return
	}
	isValue := func(scalar []byte) bool { return string(scalar) != "null" }
	sampled := c.survey.sample()
	if !sampled && !slices.ContainsFunc(scalars, isValue) {
		return
	}
	masked := display.Masked(d.JSON, d.Bytes)
	switch {
	case !isDocument(masked):
	case slices.ContainsFunc(c.scalars(masked), isValue):
		c.survey.seen.Store(true)
	case sampled:
		eachScalar(masked, c.considerPath)
	}
}

// considerPath prefers the path that has a wanted value, among those that are equally similar.
func (c *condition) considerPath(path []string, scalar []byte) {
	cost, ok := distance(c.paths[0], path)
	if !ok || slices.Equal(c.paths[0], path) {
		return
	}
	cost *= 2
	if !c.values[string(scalar)] {
		cost++
	}
	c.survey.suggest(formatPath(path), cost)
}

// distance says how unlike a wanted path another one is. It is similar if it differs by typos, or if one of the two has further
// names, such as an Avro union's tag or an array's index.
func distance(wanted, path []string) (cost int, ok bool) {
	n, ok := typosBetween(strings.Join(wanted, "."), strings.Join(path, "."))
	if ok && (n == 0 || len(wanted) == len(path)) { // A missing short name, such as id, is no typo.
		return n, true
	}
	few := wanted
	many := path
	if len(wanted) > len(path) {
		few, many = many, few
		if len(path) == 0 || folded(path[len(path)-1]) != folded(wanted[len(wanted)-1]) {
			return 0, false
		}
	}
	cost = maxTypos + len(many) - len(few)
	for _, name := range many {
		if n, ok := typosBetween(few[0], name); ok {
			cost += n
			few = few[1:]
		}
		if len(few) == 0 {
			return cost, true
		}
	}
	return 0, false
}

// typosBetween ignores case and separators, so that customerId is customer_id. Short names would be similar by chance.
func typosBetween(a, b string) (n int, ok bool) {
	const lettersPerTypo = 3
	if max(len(a), len(b)) > maxSimilar {
		return 0, false
	}
	a = folded(a)
	b = folded(b)
	for n := range min(len(a)/lettersPerTypo, len(b)/lettersPerTypo, maxTypos) + 1 {
		if typo.Within(a, b, n) {
			return n, a != ""
		}
	}
	return 0, false
}

func folded(name string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsDigit(c) {
			return unicode.ToLower(c)
		}
		return -1
	}, name)
}
