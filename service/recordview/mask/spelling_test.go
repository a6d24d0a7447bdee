package mask

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNameMatchesFieldWithSpaces(t *testing.T) {
	for _, pattern := range []string{"date_of_birth", "date-of-birth", "dateOfBirth", "*date_of_birth*"} {
		m := New([]string{pattern})
		require.True(t, m.Matches("Date of Birth"), pattern)
		require.False(t, m.Matches("Date of Order"), pattern)
		for _, text := range []string{
			"invalid Date of Birth: SECRET", `{"Date of Birth": "SECRET"}`, "[('date of birth', 'SECRET')]",
			`from String "SECRET": bad (through reference chain: Person["Date of Birth"])`,
		} {
			require.NotContains(t, m.Redact(text), "SECRET", pattern)
		}
	}
}

func TestSeparatorsOfNameAreOne(t *testing.T) {
	spellings := []string{"holder_name", "holder-name", "Holder Name", "holderName", "HolderName", "HOLDER_NAME", "Holder-Name", "holder__name"}
	for _, pattern := range spellings {
		m := New([]string{pattern})
		for _, name := range spellings {
			require.True(t, m.Matches(name), "%s, %s", pattern, name)
			for _, text := range []string{"bad %s: SECRET", `{"%s":"SECRET"}`, "[('%s', 'SECRET')]", `Key (id, "%s")=(1, SECRET) already exists.`} {
				require.NotContains(t, m.Redact(fmt.Sprintf(text, name)), "SECRET", pattern)
			}
		}
		for _, name := range []string{"placeholder_name", "holder_names", "holde_rname", "holder"} {
			require.False(t, m.Matches(name), "%s, %s", pattern, name)
			require.Equal(t, name+": kept", m.Redact(name+": kept"), pattern)
		}
	}
}

func TestNameKeepsItsWordBoundaries(t *testing.T) {
	m := New([]string{"*_id", "pin_code", "iban"})
	for name, masked := range map[string]bool{
		"user-id": true, "userID": true, "PINCode": true, "IBan": true, "VALID": false, "paid": false, "pincode": false, "spin code": false,
	} {
		require.Equal(t, masked, m.Matches(name), name)
		require.Equal(t, masked, m.Redact(name+"=7") != name+"=7", name)
	}
}

func TestWildcardBesideSpaceMatchesFieldsButNoProse(t *testing.T) {
	m := New([]string{"card_*", "*_iban", "_id"})
	require.True(t, m.Matches("Card Holder"))
	require.True(t, m.Matches("Payer IBAN"))
	for _, text := range []string{"card declined: no funds", "check iban: timeout", "unknown id: 7"} {
		require.Equal(t, text, m.Redact(text))
		require.False(t, m.OccursIn(text))
	}
}
