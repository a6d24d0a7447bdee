//go:build ui

package ui

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPagesExplainEmptyAndErrorStates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.start()
	b := w.logIn()
	b.see("Nothing falls due")
	b.audit("empty-overview")
	b.follow(link("^Pending$"))
	b.see("Nothing is pending")
	b.audit("empty-pending")
	b.click(button("^More filters"))
	b.fill(field("^Due before$"), "teatime")
	b.errors.expect("status of 40[04] .*(teatime|no-such-page)")
	b.follow(button("^Search$"))
	b.see("must be a time")
	b.audit("invalid-search")
	b.follow(link("^Dead letters$"))
	b.see("No open dead letters")
	b.audit("empty-dead-letters")
	b.open("no-such-page")
	b.see("no such page")
	b.audit("not-found")
}

func TestPendingListShowsLoadingStateThenResults(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.produce(w.order("order-42", time.Now().Add(time.Hour)))
	w.start()

	audited := make(chan struct{})
	release := sync.OnceFunc(func() { close(audited) })
	defer release()
	b := newTab(t, w.proxy("", func(next http.Handler, out http.ResponseWriter, r *http.Request) {
		if r.Header.Get("HX-Trigger") == "results" {
			<-audited
		}
		next.ServeHTTP(out, r)
	}))
	b.logIn("anna")
	b.click(link("^Pending$"))
	b.see("Reading the source topics")
	b.audit("loading-pending")
	release()
	b.see("close-order-42")
}

func TestThemeDefaultsToSystem(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.start()
	b := w.logIn()
	const background = "getComputedStyle(document.body).backgroundColor"
	light := value[string](b, background)
	b.show(desktopDark)
	require.NotEqual(t, light, value[string](b, background))

	b.click(button("light and dark"))
	b.follow(link("^Targets$"))
	require.Equal(t, light, value[string](b, background), "the choice holds on the next page")
}
