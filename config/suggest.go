package config

import (
	"cmp"
	"slices"
	"strings"

	"delay-scheduler/internal/base/typo"
)

// synonyms maps names that other products use, without separators, to our keys. The first key is the default.
var synonyms = map[string][]string{
	"topic":         {"sources[].topics"},
	"topics":        {"sources[].topics"},
	"retries":       {"sources[].retry.max_attempts", "sources[].retry"},
	"maxretries":    {"sources[].retry.max_attempts"},
	"attempts":      {"sources[].retry.max_attempts"},
	"backoff":       {"sources[].retry.initial"},
	"dlq":           {"dead_letters", "sources[].dead_letter_topic"},
	"dlqtopic":      {"sources[].dead_letter_topic"},
	"port":          {"http.listen", "kafka.brokers", "schema_registry.url"},
	"host":          {"http.listen", "kafka.brokers", "schema_registry.url"},
	"address":       {"http.listen", "kafka.brokers", "schema_registry.url"},
	"groupid":       {"group.id"},
	"consumergroup": {"group.id"},
}

// unknownKey returns the advice for an unknown key: the key that was meant or, if that is unclear, the keys of its section.
func unknownKey(path string) string {
	known := keys(configType, "")
	section, _ := splitPath(path)
	if key := meantKey(known, withoutIndexes(path)); key != "" {
		if parent, name := splitPath(key); parent == withoutIndexes(section) {
			key = joinPath(section, name) // with the user's list index
		}
		return "unknown key, the nearest known one is " + key
	}
	for len(keysIn(known, withoutIndexes(section))) == 0 {
		section, _ = splitPath(section)
	}
	var names []string
	for _, key := range keysIn(known, withoutIndexes(section)) {
		names = append(names, keyName(key))
	}
	return "unknown key, " + cmp.Or(section, "the top level") + " has the keys " + strings.Join(names, ", ")
}

// meantKey returns the known key of which path is a misspelling, a synonym or a misplaced copy, or "".
func meantKey(known []string, path string) string {
	section, name := splitPath(path)
	siblings := keysIn(known, section)
	below := slices.DeleteFunc(slices.Clone(known), func(key string) bool { return !strings.HasPrefix(key, section+".") })
	return cmp.Or(
		misspelled(name, siblings, keyName),
		synonym(section, name),
		abbreviated(name, siblings),
		misspelled(name, below, keyName),
		misspelled(path, known, func(key string) string { return key }),
		misspelled(name, known, keyName),
	)
}

// misspelled returns the candidate whose part is nearest to text. It returns "" if none is near, or several are equally near.
func misspelled(text string, candidates []string, part func(key string) string) string {
	text = plainName(text)
	least := 1
	if len(text) > 4 {
		least = 2 // A shorter name would be two typos from another by chance.
	}
	var best []string
	for _, key := range candidates {
		d := typo.Distance(text, plainName(part(key)))
		if d < least {
			least = d
			best = nil
		}
		if d == least {
			best = append(best, key)
		}
	}
	if len(best) != 1 {
		return ""
	}
	return best[0]
}

func synonym(section, name string) string {
	all := synonyms[plainName(name)]
	return cmp.Or(append(keysIn(all, section), all...)...)
}

// abbreviated returns the first candidate that begins with name, such as username for user.
func abbreviated(name string, candidates []string) string {
	for _, key := range candidates {
		if len(name) > 2 && strings.HasPrefix(keyName(key), name) {
			return key
		}
	}
	return ""
}

// keysIn returns the keys that are directly in a section.
func keysIn(all []string, section string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(key string) bool {
		parent, _ := splitPath(key)
		return parent != section
	})
}

func keyName(path string) string {
	_, name := splitPath(path)
	return name
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "", "[]", "")

// plainName makes maxDelay, max-delay and max_delay equal.
func plainName(name string) string { return separators.Replace(strings.ToLower(name)) }
