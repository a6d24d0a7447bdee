package config

import (
	"fmt"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"delay-scheduler/config/internal/clientprops"
	"delay-scheduler/internal/base/textfile"
)

const propertiesKey = "kafka.properties_file"

// readProperties applies kafka.properties_file to the configuration keys that the user has not set. It
// returns false if the file cannot be used.
func (d *decoder) readProperties(c *Config) bool {
	path := c.Kafka.PropertiesFile
	if path == "" {
		return true
	}
	text, err := readFile(path)
	if err != nil {
		if strings.ContainsAny(path, "=\n") { // the user gave the file's content, which may hold a secret, so do not print it
			d.problems.add(propertiesKey, "", "want the path of a file, not its content")
		} else {
			d.problems.add(propertiesKey, path, "want a readable file: "+err.Error())
		}
		return false
	}
	r, err := clientprops.Translate(clientprops.Input{
		Text: string(text), Format: c.Kafka.PropertiesFormat, Dir: filepath.Dir(path),
		Own: func(key string) string { return d.own(c, key) },
	})
	if err != nil {
		d.problems.add(propertiesKey, path, err.Error())
		return false
	}
	d.problems = append(d.problems, notesAt(path, r.Problems)...)
	d.warnings = append(d.warnings, notesAt(path, r.Warnings)...)
	for _, list := range []struct {
		what  string
		names []string
	}{{"ignored", r.Ignored}, {"overridden", r.Overridden}} {
		if len(list.names) > 0 {
			names := strings.Join(list.names[:min(len(list.names), maxProblems)], ", ")
			d.warnings = append(d.warnings, &fieldError{Path: propertiesKey, Where: path, Want: list.what + ": " + names})
		}
	}
	d.origins = map[string]string{}
	for _, s := range r.Settings { // Set the values directly, so that ${...} in them is not expanded.
		d.given[s.Key] = true
		d.origins[s.Key] = lineOf(path, s.From) + ", " + s.From.Name
		if to, f := fieldAt(c, s.Key); to.Kind() == reflect.Slice {
			to.Set(reflect.ValueOf(splitCommas(s.Value)))
		} else {
			d.scalar(s.Value, to, f, s.Key)
		}
	}
	return len(r.Problems) == 0
}

func notesAt(file string, notes []clientprops.Note) (p problems) {
	for _, n := range notes[:min(len(notes), maxProblems)] {
		p = append(p, &fieldError{Path: n.Name, Where: lineOf(file, n.Property), Want: n.Text})
	}
	return p
}

func lineOf(file string, p clientprops.Property) string {
	if p.Line == 0 {
		return file
	}
	return file + ":" + strconv.Itoa(p.Line)
}

// own returns the value that the YAML file, the environment or a flag has given a key, or "".
func (d *decoder) own(c *Config, key string) string {
	if !d.given[key] {
		return ""
	}
	switch v, _ := fieldAt(c, key); v.Kind() {
	case reflect.Slice:
		return strings.Join(v.Interface().([]string), ",")
	case reflect.String:
		return v.String()
	default:
		return format(v)
	}
}

// fieldAt returns the Config field for a key such as kafka.tls.enabled, which must not be inside a list. It
// panics for an unknown key.
func fieldAt(c *Config, key string) (v reflect.Value, f field) {
	v = valueOf(c)
	for name := range strings.SplitSeq(key, ".") {
		var ok bool
		if f, ok = fieldNamed(v.Type(), name); !ok {
			panic("there is no configuration key " + key)
		}
		v = v.Field(f.index)
	}
	return v, f
}

// origin returns the line of the properties file that set a configuration key, for error messages. For a
// missing SASL key, it returns the line that chose the SASL mechanism, which requires that key.
func (d *decoder) origin(path string) string {
	key, _, _ := strings.Cut(path, "[")
	if !d.given[key] && strings.HasPrefix(key, "kafka.sasl.") {
		key = "kafka.sasl.mechanism"
	}
	return d.origins[key]
}

// propertyAdvice returns a hint for the error message if an unknown configuration key is really a Kafka
// client property, or else "".
func propertyAdvice(path string) string {
	property, key := clientprops.Resembles(path)
	if property == "" {
		return ""
	}
	return fmt.Sprintf("%s is a property of Kafka's clients: put it in a file that %s names, or set %s", property, propertiesKey, key)
}

// nestedPropertyAdvice returns a hint if an unknown YAML key, or a key below it, spells a Kafka client property, as
// in ssl: {truststore: {location: ...}}. budget limits the keys that are visited, because aliases can form a cycle.
func nestedPropertyAdvice(path string, n *yaml.Node, budget *int) string {
	if advice := propertyAdvice(path); advice != "" {
		return advice
	}
	n = aliased(n)
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content) && *budget > 0; i += 2 {
		*budget--
		if advice := nestedPropertyAdvice(joinPath(path, n.Content[i].Value), n.Content[i+1], budget); advice != "" {
			return advice
		}
	}
	return ""
}

// mistakenProperties is called for an invalid configuration file. It returns an error with advice if the
// file looks like a Kafka client's properties file instead of YAML, and otherwise nil.
func mistakenProperties(file string, text []byte) error {
	line := clientprops.FirstLine(string(textfile.Decode(text)))
	if line == 0 && filepath.Ext(file) != ".properties" {
		return nil
	}
	return &fieldError{
		Path: wholeFile, Where: lineOf(file, clientprops.Property{Line: line}),
		Want: "found a Kafka client's properties, want YAML: name the properties file in " + propertiesKey + ", or pass --set " + propertiesKey + "=FILE",
	}
}
