package config

import (
	"maps"
	"slices"
)

// devKeys is the allow list of "scheduler dev -c", by section. It has the keys that decide what happens to a record. A key
// with an address, a path or a secret must never be added: dev is given production's file.
var devKeys = map[string][]string{
	"":      {"kafka", "sources", "names", "targets", "schedules", "delivery", "forward", "commit", "dead_letters"},
	"kafka": {"max_decompressed_batch"},
	"sources[]": {
		"topics", "business_topic", "ladder", "delay", "base", "integers", "targets", "max_delay", "carry", "names",
		"max_lateness", "overdue_order", "dead_letter_topic", "dialect", "retry",
	},
	"sources[].targets":      {"allow", "deny"},
	"sources[].retry":        {"accept_bare", "steps", "initial", "multiplier", "max_interval", "jitter", "max_attempts", "max_age", "outage"},
	"sources[].retry.outage": {"share", "samples", "window", "catch_up"},
	"targets":                {"allow", "deny", "allow_sources", "max_hops", "tenant_header", "limits"},
	"targets.limits[]":       {"topics", "rate"},
	"schedules":              {"topics", "max_count", "max_bytes", "missed_after", "max_missed"},
	"forward": {
		"timestamp", "keep_scheduling_headers", "partitioner", "give_up_after", "max_lanes", "compression", "linger",
		"precision", "request_timeout", "max_request_size",
	},
	"commit":       {"format"},
	"dead_letters": {"topics", "replay_limit", "allow_edits", "mask"},
}

// DevFile is the part of a configuration file that "scheduler dev" uses. The rest is dropped before it is decoded, so its
// variables are not expanded and the files that it names are not opened.
type DevFile struct {
	doc     *document
	leftOut map[string]bool
}

// ReadDevFile reads a configuration file for "scheduler dev". DevFile.Load reports the problems of its keys.
func ReadDevFile(path string) (*DevFile, error) {
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	return parseDevFile(path, text)
}

func parseDevFile(path string, text []byte) (*DevFile, error) {
	doc, err := parseFile(path, text)
	if err != nil {
		return nil, err
	}
	f := &DevFile{doc: doc, leftOut: map[string]bool{}}
	f.filter(doc.values, "")
	return f, nil
}

// filter deletes the keys that are not in devKeys from the raw value at path.
func (f *DevFile) filter(value any, path string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			f.filter(item, path+"[]")
		}
	case map[string]any:
		for name, inner := range value {
			if slices.Contains(devKeys[path], name) {
				f.filter(inner, joinPath(path, name))
				continue
			}
			delete(value, name)
			f.leftOut[joinPath(path, name)] = true
		}
	}
}

// Path returns the path from which the file was read.
func (f *DevFile) Path() string { return f.doc.file }

// LeftOut returns the file's keys and sections that dev does not use, sorted.
func (f *DevFile) LeftOut() []string { return slices.Sorted(maps.Keys(f.leftOut)) }

// Load returns the file's configuration with overrides applied. Like Overridden, it ignores the SCHEDULER_* variables.
func (f *DevFile) Load(overrides map[string]string) (*Config, error) {
	values, err := override(f.doc.values, overrides)
	if err != nil {
		return nil, err
	}
	return choice{}.decodeFile(f.doc, values, overrides, func(string) string { return "" })
}
