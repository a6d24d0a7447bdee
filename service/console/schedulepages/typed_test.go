package schedulepages

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/schedules/manage"
)

func TestTypedHeaderLosesItsSpacesAndStoredOneKeepsThem(t *testing.T) {
	f := newFixture(t)
	stored := func(headers map[string]string) []*manage.Change {
		return f.set(&manage.Form{Name: "a", Target: "orders", Every: "1h", Headers: headers})
	}
	f.confirm(f.send(f.Get(setRoute), "name", "a", "target", "orders", "every", "1h", "headers", " customer = c9 \nnote = two words"))
	require.Empty(t, stored(map[string]string{"customer": "c9", "note": "two words"}))

	stored(map[string]string{"customer": " c9", "note": " "})
	form := f.Get(setRoute + "?name=a")
	require.Contains(t, f.send(form).Text(), "nothing to write")
	again := f.send(f.send(form), "step", "edit")
	f.confirm(f.send(again, "headers", "customer = c9\nnote= "))
	require.Empty(t, stored(map[string]string{"customer": "c9", "note": " "}))
}

func TestStartAndEndAreShownInTheSchedulesZone(t *testing.T) {
	f := newFixture(t)
	f.set(&manage.Form{Name: "a", Target: "orders", Every: "1h", Zone: "Asia/Tokyo", Start: "2090-03-01 00:00", End: "2091-03-01 08:00"})
	form := f.Get(setRoute + "?name=a")
	require.Equal(t, "2090-03-01 00:00:00", fieldsOf(form).Get("start"))
	require.Equal(t, "2091-03-01 08:00:00", fieldsOf(form).Get("end"))
	require.Contains(t, f.send(form).Text(), "nothing to write")
	for _, page := range []string{f.Get("schedule?name=a").Text(), f.send(form, "value", "new").Text()} {
		require.Regexp(t, "Start ?Wed 2090-03-01 00:00:00 JST.*End ?Thu 2091-03-01 08:00:00 JST", page)
	}
}
