package yamltext

import (
	"regexp"
	"strconv"
)

// These patterns decide whether a YAML string needs quotes. The first matches text that is safe without quotes.
// The second matches the exceptions: words that YAML would read as a boolean or null.
var (
	plain   = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._/-]*(:[0-9]+)?$`)
	meaning = regexp.MustCompile(`^(?i:true|false|yes|no|on|off|y|n|null)$`)
)

// Quote returns s as a YAML string, in quotes if it needs them. The result is also safe inside [...].
func Quote(s string) string {
	if plain.MatchString(s) && !meaning.MatchString(s) {
		return s
	}
	return strconv.Quote(s)
}
