//go:build ui

package ui

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// produceGroup writes n dead letters of one error group, and returns their keys.
func (w *world) produceGroup(class string, n int) (keys []string) {
	w.t.Helper()
	var records []*kgo.Record
	for i := range n {
		keys = append(keys, fmt.Sprintf("%s-%d", strings.ToLower(class), i))
		records = append(records, w.deadLetter(keys[i], class, fmt.Sprintf("payment %d failed", 1000+i)))
	}
	w.produce(records...)
	return keys
}

func TestDoubleClickReplaysErrorGroupOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	keys := w.produceGroup("GatewayTimeout", 20)
	w.produceGroup("CardDeclined", 3)
	w.start()
	w.awaitDeadLetters(23)

	// The proxy delays the answer, so that the second click also lands on the button. The page
	// suppresses that click, so the proxy repeats the request to test the server too.
	clicked := make(chan struct{})
	release := sync.OnceFunc(func() { close(clicked) })
	defer release()
	b := newTab(t, w.proxy("", func(next http.Handler, out http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "replay") {
			repeat(next, r)
			<-clicked
		}
		next.ServeHTTP(out, r)
	}))
	b.logIn("anna")
	b.follow(link("^Dead letters$"))
	b.follow(link("^GatewayTimeout$"))
	b.follow(link(`^Replay [\d,]+…$`))
	b.see("Replay 20 dead letters?")
	b.audit("dead-letters-replay")
	b.navigate(func() {
		at := value[point](b, "uitest.aim(%s)", button("^Replay 20 dead letters$"))
		b.do(chromedp.MouseClickXY(at.X, at.Y), chromedp.MouseClickXY(at.X, at.Y, chromedp.ClickCount(2)))
		release()
	})
	b.seeMatch(`Replay \S+ done`)
	b.see("20 of 20 dead letters")

	var replays []struct{}
	require.NoError(t, w.call("/v1/dead-letters/replays", "", &replays))
	require.Len(t, replays, 1)
	w.produce(w.order("sentinel", time.Now()))
	require.ElementsMatch(t, append(keys, "sentinel"), w.delivered("sentinel"))

	// A consumer dead-letters one of the replayed records again.
	again := testkafka.ReadAll(t, w.broker, w.orders, 1, timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted()))[0]
	letter := w.deadLetter(string(again.Key), "StillBroken", "the gateway is still down")
	letter.Headers = append(again.Headers, letter.Headers...)
	w.produce(letter)
	b.see("the gateway is still down")
	b.audit("dead-letters-progress")
}

func TestStoppedReplayResumesWithoutDuplicates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	keys := w.produceGroup("GatewayTimeout", 2)
	w.start()
	w.awaitDeadLetters(2)

	b := w.logIn()
	b.follow(link("^Dead letters$"))
	b.click(field("^Tick group"))
	b.follow(button("^Replay…$"))
	b.fill(field("^Records per second"), "0.01") // The second record waits for 100 s.
	b.follow(button("^Replay 2 dead letters$"))
	b.see("1 of 2 dead letters")
	b.follow(button("^Stop$"))
	b.see("Stopped with 1 record left")
	b.follow(link("^Resume…$"))
	b.audit("dead-letters-resume")
	b.follow(button("^Resume"))
	b.seeMatch(`Replay \S+ done`)

	w.produce(w.order("sentinel", time.Now()))
	require.ElementsMatch(t, append(keys, "sentinel"), w.delivered("sentinel"))
}

func TestReplayThatMayRepeatRecordsNeedsConsent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	keys := w.produceGroup("GatewayTimeout", 1)
	replayFromNewStore := func() *tab {
		w.listen = freeAddress(t)
		w.start()
		w.awaitDeadLetters(1)
		b := w.logIn()
		b.open("dead-letters-replay?at=" + w.orders + "-dlq/0/0")
		b.follow(button("^Replay 1 dead letter$"))
		return b
	}
	b := replayFromNewStore()
	b.seeMatch(`Replay \S+ done`)
	b.open("history") // This page does not poll the process.
	w.process.Kill()

	b = replayFromNewStore()
	b.see("Stopped, to avoid duplicates")
	b.audit("dead-letters-progress-refused")
	b.follow(link("^Resume…$"))
	require.NotContains(t, b.text(), "--again")
	b.audit("dead-letters-resume-consent")
	b.click(field("arrive twice"))
	b.follow(button("^Resume"))
	b.seeMatch(`Replay \S+ done`)

	w.produce(w.order("sentinel", time.Now()))
	require.Equal(t, []string{keys[0], keys[0], "sentinel"}, w.delivered("sentinel"))
}
