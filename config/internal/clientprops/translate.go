package clientprops

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Input is a client properties file, together with the scheduler's configuration, which overrides the file.
type Input struct {
	Text   string // the file's bytes, with any byte order mark
	Format string // Java, Librdkafka, or empty to detect it
	Dir    string // the file's directory
	// Own returns the value that the user has set for a key in the scheduler's own configuration, or "".
	Own func(key string) string
}

// Setting is the value that a property gives a configuration key.
type Setting struct {
	Key, Value string
	From       Property
}

// Note is a message about one property.
type Note struct {
	Property
	Text string
}

// Result is the scheduler settings that a client properties file gives, with its problems and warnings.
type Result struct {
	Settings []Setting // leaves out the keys that the scheduler's own configuration sets
	Problems []Note    // the file must not be used if there are any
	Warnings []Note
	// Ignored names the properties that have no effect.
	Ignored []string
	// Overridden lists the properties that the scheduler's own configuration overrides with another value, as "PROPERTY by KEY".
	Overridden []string
}

// translator holds the properties that are still to be translated.
type translator struct {
	Result
	in   Input
	all  []Property
	left map[string]Property
	// providers is set if the file has config.providers. Java would then expand ${provider:...} in values,
	// which the scheduler cannot.
	providers bool
}

// Translate converts a client properties file to scheduler settings. It returns an error if the text cannot
// be parsed, or is some other kind of file.
func Translate(in Input) (Result, error) {
	list, err := parse(in.Text, in.Format)
	if err != nil {
		return Result{}, err
	}
	t := &translator{in: in, left: map[string]Property{}}
	for _, p := range list {
		p.value = trim(p.value)
		if earlier, ok := t.left[p.Name]; ok && earlier.value != p.value && known[p.Name].key != "" {
			t.warn(p, fmt.Sprintf("it replaces another value on line %d", earlier.Line))
		}
		t.left[p.Name] = p
		t.all = append(t.all, p)
	}
	t.providers = t.left["config.providers"].value != ""
	t.checkSpelling()
	isKnown := func(p Property) bool { return known[p.Name].key != "" }
	if len(t.Problems) == 0 && !slices.ContainsFunc(list, isKnown) {
		return Result{}, errors.New("the file has no connection property, such as bootstrap.servers or security.protocol: check the path")
	}
	t.connection()
	for _, p := range t.remaining() {
		t.ignore(p)
	}
	slices.SortStableFunc(t.Problems, func(a, b Note) int { return a.Line - b.Line })
	return t.Result, nil
}

func (t *translator) connection() {
	protocol := t.take("security.protocol")
	t.brokers(protocol.value != "")
	name := strings.ToUpper(protocol.value)
	if !slices.Contains([]string{"", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, name) {
		t.refuse(protocol, "want PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, without quotes or a comment")
		return
	}
	encrypted := strings.HasSuffix(name, "SSL")
	login := strings.HasPrefix(name, "SASL")
	if name == "" {
		t.requireProtocol("ssl.", "kafka.tls.enabled")
		t.requireProtocol("sasl.", "kafka.sasl.mechanism")
	} else {
		t.set("kafka.tls.enabled", protocol.with(strconv.FormatBool(encrypted)))
	}
	if own := t.in.Own("kafka.tls.enabled"); own == "true" || own == "" && encrypted {
		t.tls()
	}
	if login || t.in.Own("kafka.sasl.mechanism") != "" {
		t.sasl(protocol, login)
	}
}

// requireProtocol is called if security.protocol is missing, in which case ssl.* and sasl.* properties would silently
// have no effect. It reports a property with the given prefix as an error, unless the user has set the configuration key.
func (t *translator) requireProtocol(prefix, key string) {
	for _, p := range t.remaining() {
		if strings.HasPrefix(p.Name, prefix) && known[p.Name].key != "" && p.value != "" && t.in.Own(key) == "" && len(t.Problems) == 0 {
			t.refuse(p, "it has no effect, because security.protocol is not set: add that, such as security.protocol=SASL_SSL")
		}
	}
}

func (t *translator) brokers(protocolGiven bool) {
	p := t.take("bootstrap.servers", "metadata.broker.list")
	if joined.MatchString(p.value) {
		t.set("kafka.brokers", p) // Another property has run into this value. t.set reports that as an error.
		return
	}
	if strings.ContainsAny(p.value, `"'#`) {
		t.refuse(p, "want host:port,host:port, without quotes or a comment")
		return
	}
	addresses := strings.FieldsFunc(p.value, func(c rune) bool { return c == ',' || c <= ' ' })
	for i, address := range addresses {
		if _, rest, prefixed := strings.Cut(address, "://"); prefixed && protocolGiven {
			address = rest // Java's clients ignore the prefix.
		}
		if !strings.Contains(address, ":") {
			address += ":9092" // librdkafka's default port
		}
		addresses[i] = address
	}
	t.set("kafka.brokers", p.with(strings.Join(addresses, ",")))
}

// checkSpelling reports an error for a variant spelling of a known property, such as SECURITY_PROTOCOL or
// producer.sasl.mechanism. Ignoring such a property could turn off encryption.
func (t *translator) checkSpelling() {
	for _, p := range t.remaining() {
		if known[p.Name].key != "" || strings.Contains(dotted(p.Name), ".schema.registry.") {
			continue
		}
		meant, _ := Resembles(p.Name)
		if before, _, found := strings.Cut(p.value, "="); meant == "" && found && !printable.MatchString(p.Name) {
			meant, _ = Resembles(before) // as in: export security.protocol=SSL
		}
		if _, set := t.left[meant]; meant != "" && !set {
			p.Name = meant
			t.refuse(p, "want exactly this name, without a prefix, quotes or special characters; or begin the line with # to ignore it")
		}
	}
}

func (p Property) with(value string) Property {
	p.value = value
	return p
}

// remaining returns the properties that have not been translated yet, in the file's order.
func (t *translator) remaining() (list []Property) {
	for _, p := range t.all {
		if t.left[p.Name] == p {
			list = append(list, p)
		}
	}
	return list
}

// take marks the properties with these names as translated, and returns the last one in the file. The names
// are synonyms. The result's Line is 0 if the file has none of them.
func (t *translator) take(names ...string) (last Property) {
	for _, name := range names {
		if p := t.left[name]; p.Line > last.Line {
			last = p
		}
		delete(t.left, name)
	}
	return last
}

var (
	// joined matches a property inside another property's value, which happens after a stray backslash or a lost line break.
	joined    = regexp.MustCompile(`(?i)((ssl|sasl|security|auth)\.[a-z.]+|password|secret)\s*=`)
	provided  = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)
	secretKey = regexp.MustCompile(`(password|secret|_pem)$`)
)

// set gives a configuration key the value of p, unless the user has set that key, its _file form, or a
// conflicting key. rivals lists the conflicting keys.
func (t *translator) set(key string, p Property, rivals ...string) {
	if p.value == "" {
		return
	}
	if by := t.owned(append([]string{key}, rivals...)...); by != "" {
		if by != key || t.in.Own(key) != p.value {
			t.Overridden = appendNew(t.Overridden, p.Name+" by "+by)
		}
		return
	}
	secret := secretKey.MatchString(key)
	earlier := slices.IndexFunc(t.Settings, func(s Setting) bool { return s.Key == key })
	switch {
	case !secret && joined.MatchString(p.value):
		t.refuse(p, "its value contains another property: put each on its own line, and remove a backslash at the end of this one")
	case t.providers && provided.MatchString(p.value):
		t.refuse(p, "config.providers is not supported: write the value itself, or set "+key)
	case earlier >= 0 && t.Settings[earlier].Value != p.value:
		other := t.Settings[earlier].From
		t.refuse(p, fmt.Sprintf("it contradicts %s on line %d: remove one of them", other.Name, other.Line))
	case earlier < 0:
		t.Settings = append(t.Settings, Setting{key, p.value, p.with("")})
		t.warnOfText(p)
	}
}

func (t *translator) warnOfText(p Property) {
	if p.latin1 && strings.ContainsFunc(p.value, func(c rune) bool { return c > '~' }) {
		t.warn(p, `it looks like UTF-8, but is read as ISO 8859-1, as Java's clients do: write other characters as \uXXXX`)
	}
	if first := p.value[0]; len(p.value) > 1 && (first == '"' || first == '\'') && p.value[len(p.value)-1] == first {
		t.warn(p, "the quotes are part of the value")
	}
}

// setPath is like translator.set, for a value that is a file's path. If a relative path does not exist in the working
// directory, it is looked up next to the properties file, where the files of one Kubernetes Secret are mounted.
func (t *translator) setPath(key string, p Property, rivals ...string) {
	if beside := filepath.Join(t.in.Dir, p.value); p.value != "" && !filepath.IsAbs(p.value) && !exists(p.value) && exists(beside) {
		p.value = beside
	}
	t.set(key, p, rivals...)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// owned returns the first of keys that the user has set, directly or in its _file form, or "".
func (t *translator) owned(keys ...string) string {
	for _, key := range keys {
		for _, form := range []string{key, key + "_file"} {
			if t.in.Own(form) != "" {
				return form
			}
		}
	}
	return ""
}

// value returns a configuration key's value so far, from the properties file or from the scheduler's own configuration.
func (t *translator) value(key string) string {
	if i := slices.IndexFunc(t.Settings, func(s Setting) bool { return s.Key == key }); i >= 0 {
		return t.Settings[i].Value
	}
	return t.in.Own(key)
}

// refuseUnknown reports each unsupported property that begins with one of prefixes as an error, unless it is safe to ignore.
func (t *translator) refuseUnknown(prefixes ...string) {
	for _, p := range t.remaining() {
		concerned := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(p.Name, prefix) })
		if concerned && p.value != "" && known[p.Name].key == "" && !tuning.MatchString(p.Name) {
			if !printable.MatchString(p.Name) {
				p.Name = "a property"
			}
			t.refuse(p, "this security setting is not supported: check its spelling, or remove it if you can do without it")
		}
	}
}

func (t *translator) refuse(p Property, text string) {
	t.Problems = append(t.Problems, Note{p.with(""), text})
}

func (t *translator) warn(p Property, text string) {
	if n := (Note{p.with(""), text}); !slices.Contains(t.Warnings, n) {
		t.Warnings = append(t.Warnings, n)
	}
}

func (t *translator) ignore(p Property) {
	name := p.Name
	if known[name].key == "" && (!printable.MatchString(name) || p.value == "") {
		name = "line " + strconv.Itoa(p.Line)
	}
	t.Ignored = append(t.Ignored, name)
}

func appendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
