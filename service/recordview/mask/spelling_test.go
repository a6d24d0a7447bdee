package mask

import (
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

func TestWildcardBesideSpaceMatchesFieldsButNoProse(t *testing.T) {
	m := New([]string{"card_*", "*_iban", "_id"})
	require.True(t, m.Matches("Card Holder"))
	require.True(t, m.Matches("Payer IBAN"))
	for _, text := range []string{"card declined: no funds", "check iban: timeout", "unknown id: 7"} {
		require.Equal(t, text, m.Redact(text))
		require.False(t, m.OccursIn(text))
	}
}
