package web

import (
	"encoding/base64"
	"net/http"
	"time"
)

var encoding = base64.RawURLEncoding

// setCookie sets a cookie, or deletes it if life is negative. The cookie has no Path, so the browser scopes it to the console's
// directory, even behind a proxy. SameSite=Lax keeps users logged in when they follow a link from an alert.
func setCookie(w http.ResponseWriter, r *http.Request, name, value string, life time.Duration) {
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, MaxAge: int(life.Seconds()), HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https",
	})
}
