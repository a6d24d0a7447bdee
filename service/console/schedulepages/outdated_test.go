package schedulepages

import (
	"html"
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
)

const editA = setRoute + "?name=a"

// overwrite ticks the box of a refused form, and previews it.
func (f fixture) overwrite(refused webtest.Response) webtest.Response {
	box := regexp.MustCompile(`name="overwrite" value="([^"]*)"`).FindStringSubmatch(refused.HTML)
	require.NotNil(f.t, box, refused.Text())
	return f.send(refused, "overwrite", html.UnescapeString(box[1]))
}

func TestEditDoesNotUndoChangeMadeWhileFormWasOpen(t *testing.T) {
	for _, previewed := range []bool{false, true} {
		f := newFixture(t)
		f.set(hourly("a", "old"))
		page := f.Get(editA)
		if previewed {
			page = f.send(page, "every", "2h")
		}
		f.set(hourly("a", "theirs"))

		refused := f.send(page, "every", "2h", "step", "write")
		require.Equal(t, http.StatusConflict, refused.Status, refused.Text())
		require.Contains(t, refused.Text(), "changed the schedule since you opened this form")
		require.Equal(t, "2h", fieldsOf(refused).Get("every"))
		require.Equal(t, http.StatusConflict, f.confirm(refused).Status)
		require.Empty(t, f.set(hourly("a", "theirs")))

		f.set(hourly("a", "newer"))
		refused = f.overwrite(refused)
		require.Equal(t, http.StatusConflict, refused.Status, "the box covers only the change that the page knew of")
		require.Contains(t, f.confirm(f.send(f.send(f.overwrite(refused), "step", "edit"))).Text(), "a is saved")
	}
}

func TestEditDoesNotRecreateScheduleDeletedWhileFormWasOpen(t *testing.T) {
	f := newFixture(t)
	f.set(hourly("a", "old"))
	form := f.Get(editA)
	_, err := f.service.ChangeSchedules(t.Context(), pendingservice.Caller{Trusted: true}, manage.Request{Action: manage.Delete, Name: "a", By: "ann"}, false)
	require.NoError(t, err)

	refused := f.send(form, "every", "2h")

	require.Equal(t, http.StatusConflict, refused.Status, refused.Text())
	require.Contains(t, refused.Text(), "no longer exists")
	require.Contains(t, f.confirm(f.overwrite(refused)).Text(), "a is saved")
}
