package schedulepages

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEditorKeepsCalendarDaysAndElapsedTimeApart(t *testing.T) {
	f := newFixture(t)
	form := f.Get(setRoute)
	for _, tt := range [][2]string{{"1w", "7 calendar days"}, {"168h", "168h"}, {"24h", "24h"}, {"1 calendar day", "1 calendar day"}} {
		ask := f.send(form, "name", "a", "target", "orders", "every", tt[0], "start", "2090-10-23 00:00", "zone", "Europe/Berlin")
		require.Contains(t, ask.Text(), "every "+tt[1])
		f.confirm(ask)

		form = f.Get(setRoute + "?name=a")
		require.Equal(t, tt[1], fieldsOf(form).Get("every"))
		require.Contains(t, f.send(form).Text(), "nothing to write")
	}
}
