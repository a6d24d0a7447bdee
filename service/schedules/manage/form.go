package manage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/base/yamltext"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
)

// maxFile limits a file of schedules. Parsing takes many times its size in memory.
const maxFile = 64 << 20

// Form is a schedule as people write it in flags, a file or a request.
type Form struct {
	Name   string `json:"name" yaml:"name"`
	Target string `json:"target" yaml:"target"`
	Cron   string `json:"cron,omitempty" yaml:"cron"`
	Every  string `json:"every,omitempty" yaml:"every"`
	Zone   string `json:"zone,omitempty" yaml:"zone"`
	Start  string `json:"start,omitempty" yaml:"start"`
	End    string `json:"end,omitempty" yaml:"end"`
	Missed string `json:"missed,omitempty" yaml:"missed"`
	Jitter string `json:"jitter,omitempty" yaml:"jitter"`
	// Paused, if nil, keeps the schedule's current state, so that a deployment does not undo an operator's pause.
	Paused  *bool             `json:"paused,omitempty" yaml:"paused"`
	Value   string            `json:"value,omitempty" yaml:"value"`
	Headers map[string]string `json:"headers,omitempty" yaml:"headers"`
	// RawHeaders are further headers for the runs. Unlike Headers, they may be repeated, binary or null.
	RawHeaders []delay.Header `json:"-" yaml:"-"`
	// KeepValue and KeepHeaders take the value or the headers from the current schedule instead of from the form.
	KeepValue   bool `json:"-" yaml:"-"`
	KeepHeaders bool `json:"-" yaml:"-"`
}

// calendarWords gives the interval that a word for every means. The scheduler's own error stays as it is, because its text
// identifies an error group of dead letters.
var calendarWords = map[string]string{"daily": "1d", "weekly": "1w", "monthly": "1mo", "quarterly": "3mo", "yearly": "1y", "annually": "1y"}

// definition converts the form to a spec.Definition, with the same validation as the scheduler applies.
func (f *Form) definition() (spec.Definition, error) { return f.definitionBy(new(spec.Parser)) }

// definitionBy is definition for many forms, whose cron expressions and zones the parser then reads only once.
func (f *Form) definitionBy(parser *spec.Parser) (d spec.Definition, err error) {
	if f.Name == "" {
		return d, errors.New("it has no name: add one")
	}
	if strings.TrimSpace(f.Name) != f.Name || strings.ContainsFunc(f.Name, isMistyped) {
		return d, errors.New("the name has an invisible character, a typographic quote or a space at its end: remove it, or write the name as hex:BYTES")
	}
	rec := &delay.Record{Key: []byte(parseName(f.Name)), Value: append([]byte{}, f.Value...), Headers: slices.Clone(f.RawHeaders)}
	for _, name := range slices.Sorted(maps.Keys(f.Headers)) {
		rec.Headers = append(rec.Headers, delay.Header{Key: []byte(name), Value: append([]byte{}, f.Headers[name]...)})
	}
	if interval, ok := calendarWords[strings.ToLower(strings.Trim(f.Every, " @"))]; ok {
		return d, fmt.Errorf("every is %q, must be a number with a unit: write %s, with a start and a zone", f.Every, interval)
	}
	cron, zoneName, err := f.translated()
	if err != nil {
		return d, err
	}
	zone, err := calendar.Zone(zoneName)
	if err != nil {
		return d, err
	}
	start, startErr := epochMillis("start", f.Start, zone)
	end, endErr := epochMillis("end", f.End, zone)
	if err := cmp.Or(startErr, endErr); err != nil {
		return d, err
	}
	paused := ""
	if f.Paused != nil {
		paused = strconv.FormatBool(*f.Paused)
	}
	for _, h := range [][2]string{
		{delay.HeaderTargetTopic, f.Target},
		{delay.HeaderScheduleCron, cron},
		{delay.HeaderScheduleEvery, f.Every},
		{delay.HeaderScheduleZone, zoneName},
		{delay.HeaderScheduleStart, start},
		{delay.HeaderScheduleEnd, end},
		{delay.HeaderScheduleMissed, f.Missed},
		{delay.HeaderScheduleJitter, f.Jitter},
		{delay.HeaderSchedulePaused, paused},
	} {
		if delay.Find(rec.Headers, h[0]) != nil {
			return d, fmt.Errorf("%s is among the headers: use its own field or flag", h[0])
		}
		if h[1] != "" {
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte(h[0]), Value: []byte(h[1])})
		}
	}
	d, _, err = parser.Parse(rec)
	return d, err
}

// translated returns the cron expression and the zone in the notation that is stored.
func (f *Form) translated() (cron, zone string, err error) {
	zone, err = calendar.TranslateZone(strings.TrimSpace(f.Zone))
	if err != nil || f.typedCron() == "" {
		return f.Cron, zone, err
	}
	cron, err = calendar.Translate(f.typedCron())
	return cron, zone, err
}

// typedCron returns the expression without the quotes and spaces that spec.Parser removes too.
func (f *Form) typedCron() string {
	return strings.TrimSpace(strings.Trim(strings.TrimSpace(f.Cron), `"`))
}

func isMistyped(c rune) bool {
	return !unicode.IsPrint(c) || c > unicode.MaxASCII && unicode.Is(unicode.Quotation_Mark, c)
}

// epochMillis parses a time in the schedule's zone, and returns it as epoch ms. The text must include a date: a time of day
// alone would mean another time when the same file is applied on another day.
func epochMillis(field, text string, zone *time.Location) (string, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return "", nil
	}
	if t, ok := notation.ReadTime(text); ok && !t.HasDate() {
		return "", fmt.Errorf("%s is %q, which has no date: add one, as in 2026-12-24 10:00", field, text)
	}
	t, err := notation.Instant(text, wall.Now().In(zone), notation.Today)
	if err != nil {
		return "", fmt.Errorf("%s %w", field, err)
	}
	if t.UnixMilli() < notation.MinEpochMS {
		return "", fmt.Errorf("%s is %q, and no time before 10 September 2001 can be stored: use a later year", field, text)
	}
	return strconv.FormatInt(t.UnixMilli(), 10), nil
}

// File is a YAML or JSON file with schedules of one topic.
type File struct {
	Topic     string  `yaml:"topic"`
	Schedules []*Form `yaml:"schedules"`
}

// ReadFile parses a file. Service.Plan validates its schedules.
func ReadFile(r io.Reader) (*File, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFile {
		return nil, fmt.Errorf("it has more than %d MiB: split it", maxFile>>20)
	}
	dec := yaml.NewDecoder(bytes.NewReader(yamltext.FromJSON(text)))
	dec.KnownFields(true)
	var found *File
	for {
		var f *File
		switch err := dec.Decode(&f); {
		case errors.Is(err, io.EOF):
			return cmp.Or(found, &File{}), nil
		case err != nil:
			return nil, explainYAML(err, text)
		case f != nil && found != nil:
			return nil, errors.New("it has more than one YAML document: put all schedules in one list")
		case f != nil:
			found = f
		}
	}
}

// yamlWords rewrites the YAML parser's error messages. The originals name Go types, and quote values that may be secret.
var yamlWords = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`field (.*) not found in type manage.Form`), `the key "$1" is unknown: want name, target, cron, every, zone, start, end, missed, jitter, paused, value or headers`},
	{regexp.MustCompile(`field (.*) not found in type manage.File`), `the key "$1" is unknown: want topic or schedules`},
	{regexp.MustCompile(`cannot unmarshal .* into string`), "want text: put the value in single quotes"},
	{regexp.MustCompile(`cannot unmarshal .* into bool`), "want true or false"},
	{regexp.MustCompile(`cannot unmarshal .* into map.*`), "want headers as NAME: VALUE"},
	{regexp.MustCompile(`cannot unmarshal .* into .*manage.*`), `want "schedules:" with a list whose entries begin with "- name:"`},
}

func explainYAML(err error, file []byte) error {
	if wrong, ok := errors.AsType[*yaml.TypeError](err); ok {
		text := strings.Join(wrong.Errors[:min(len(wrong.Errors), maxProblems)], "\n")
		for _, w := range yamlWords {
			text = w.pattern.ReplaceAllString(text, w.text)
		}
		return errors.New(text)
	}
	if strings.Contains(err.Error(), "control characters") { // such as UTF-16 without a byte order mark
		return fmt.Errorf("%w: save the file as UTF-8", err)
	}
	var lines []string
	for _, m := range yamltext.SyntaxMistakes(yamltext.CodeLines(file)) {
		lines = append(lines, fmt.Sprintf("line %d: %s", m.Line, m.Text))
	}
	if !strings.Contains(err.Error(), "unknown anchor") { // Leave that error out: it quotes a value from the file, which may be secret.
		// Add the parser's own error, because the mistakes listed above are only guesses.
		lines = append(lines, yamltext.ExplainJSON(err, file).Error())
	}
	return errors.New(cmp.Or(strings.Join(lines, "\n"), "YAML reads an unquoted * as an alias: put the value in quotes"))
}
