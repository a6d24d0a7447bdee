package config

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// listKeys returns the path of every list of plain values, with [] for an item of a list of objects.
func listKeys(t reflect.Type, path string) (all []string) {
	for _, f := range fieldsOf(t) {
		p := joinPath(path, f.name)
		if s, ok := structOf(f.typ); ok {
			all = append(all, listKeys(s, p)...)
		} else if s, ok := objectsOf(f.typ); ok {
			all = append(all, listKeys(s, p+"[]")...)
		} else if f.typ.Kind() == reflect.Slice {
			all = append(all, p)
		}
	}
	return all
}

func TestF182EveryListWithoutCommasIsRefused(t *testing.T) {
	for _, path := range listKeys(configType, "") {
		if strings.HasSuffix(path, ".users") || strings.HasSuffix(path, ".groups") {
			continue // A proxy's names may have spaces, and a wrong one gives nobody a role.
		}
		key, value := path, "[30s 5m 1h]" // The items are valid as durations and as names.
		if list, inner, ok := strings.Cut(path, "[]."); ok {
			key, value = list, "[{"+inner+": "+value+"}]"
		}
		t.Run(path, func(t *testing.T) {
			_, inFile := Load(writeFile(t, key+": "+value), nil)
			_, inFlag := Load("", map[string]string{key: value})
			t.Setenv(envName(key), value)
			_, inVariable := Load("", nil)
			for _, err := range []error{inFile, inFlag, inVariable} {
				require.ErrorContains(t, err, "write a list with commas")
			}
		})
	}
}

func TestMaskWithOtherSeparatorsIsRefused(t *testing.T) {
	for _, mask := range []string{"card cvc", "[card\tcvc]", "[card;cvc]", "[card|cvc]", `["card，cvc"]`, "\n- card, cvc", "\n- card\n  - cvc", "|\n  card\n  cvc"} {
		require.Contains(t, refused(t, "dead_letters.mask: "+mask, nil)[0], "write a list with commas", mask)
	}
}

func TestStepMayHaveSeveralUnits(t *testing.T) {
	c := load(t, "sources: [{topics: [a], retry: {steps: [30 s, 1h 30m, 1 day 12 hours]}}]")
	require.Equal(t, []time.Duration{30 * time.Second, 90 * time.Minute, 36 * time.Hour}, c.Sources[0].Retry.Steps)

	lines := refused(t, "sources: [{topics: [a], delay: 30s 5m}]", nil)
	require.Len(t, lines, 1)
	require.True(t, strings.HasSuffix(lines[0], "want one duration, with its larger units first, such as 1h 30m"), lines[0])
}

func TestNameWithSpacesIsOneNameWhereThatIsCertain(t *testing.T) {
	require.Contains(t, refused(t, "dead_letters.mask: [Date of Birth]", nil)[0], "with _ for a space")
	require.Equal(t, []string{"Date of Birth", "date_of_birth"}, load(t, "dead_letters.mask: [Date of Birth, date_of_birth]").DeadLetters.Mask)
	require.Equal(t, []string{"Domain Admins"}, load(t, "access: {proxies: [127.0.0.1], operators.groups: [Domain Admins]}").Access.Operators.Groups)
}
