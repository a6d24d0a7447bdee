package web

import (
	"net/http"
	"strings"
	"time"
)

const (
	noticeCookie = "scheduler_notice"
	maxNotice    = 600 // characters; a cookie holds 4 KiB
)

// Notice is the message that reports an action's outcome. A cookie carries it to the next page, which another
// process may serve.
type Notice struct{ Tone, Text string }

func setNotice(w http.ResponseWriter, r *http.Request, to Redirect) {
	if to.Notice == "" {
		return
	}
	tone := "ok"
	if to.Warn {
		tone = "warn"
	}
	setCookie(w, r, noticeCookie, tone+"."+encoding.EncodeToString([]byte(Clip(maxNotice, to.Notice))), time.Minute)
}

func takeNotice(w http.ResponseWriter, r *Request) *Notice {
	cookie, err := r.Cookie(noticeCookie)
	if err != nil || r.Partial {
		return nil
	}
	setCookie(w, r.Request, noticeCookie, "", -time.Second)
	tone, encoded, _ := strings.Cut(cookie.Value, ".")
	text, err := encoding.DecodeString(encoded)
	if err != nil || tone != "ok" && tone != "warn" {
		return nil
	}
	return &Notice{Tone: tone, Text: string(text)}
}
