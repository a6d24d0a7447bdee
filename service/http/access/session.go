package access

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"delay-scheduler/service/http/httpapi"
)

// SessionLife is how long a login lasts.
const SessionLife = 12 * time.Hour

const (
	cookiePrefix = "scheduler_session_"
	// maxCookies is how many session cookies of one request are examined, which limits how many tokens a request can guess. A
	// browser sends one cookie for each console on the host, the newest last.
	maxCookies = 20
	// maxSessions is how many accepted session cookies knownSessions remembers.
	maxSessions = 1024
)

var encoding = base64.RawURLEncoding

// Visitor is the sender of a console request.
type Visitor struct {
	httpapi.Identity
	// Session is set if the visitor has logged in with a token.
	Session *Session
}

// Session is a console login. It is stored only in a cookie, signed with the token that the user logged in with. A login
// therefore survives restarts and works on every process. Changing a token invalidates the sessions signed with it.
type Session struct {
	Name          string // the name that the user entered at login; not verified
	CSRF          string // the value that proves that a form came from this session
	Cookie, Value string
}

// Visitor is like Identify, and also accepts a session cookie.
func (g *Guard) Visitor(r *http.Request) (Visitor, error) {
	if !g.namesUser(r) {
		if v := g.resume(r); v.Session != nil {
			return v, nil
		}
	}
	who, err := g.Identify(r)
	return Visitor{Identity: who}, err
}

// LogIn starts a session. The error matches httpapi.ErrToken or httpapi.ErrAttempts.
func (g *Guard) LogIn(r *http.Request, given, name string) (Visitor, error) {
	t, err := g.tryToken(r, given)
	if err != nil {
		return Visitor{}, err
	}
	if t.role == httpapi.NoRole {
		return Visitor{}, httpapi.ErrToken
	}
	text := strings.Join([]string{strconv.FormatInt(time.Now().Add(SessionLife).Unix(), 10), encoding.EncodeToString([]byte(name)), rand.Text()}, ".")
	v := t.open(t.sign("session", text) + "." + text)
	g.sessions.add(v.Session.Value)
	return v, nil
}

// resume returns the visitor identified by r's session cookie, or the zero Visitor. If several cookies are valid, the highest
// role wins.
func (g *Guard) resume(r *http.Request) Visitor {
	cookies := slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, cookiePrefix) })
	if len(cookies) == 0 || !g.HasTokens() {
		return Visitor{}
	}
	cookies = cookies[max(0, len(cookies)-maxCookies):]
	var found Visitor
	for _, t := range g.tokens() {
		name := t.cookie()
		if i := slices.IndexFunc(cookies, func(c *http.Cookie) bool { return c.Name == name }); i >= 0 {
			if v := t.open(cookies[i].Value); v.Session != nil {
				found = v
			}
		}
	}
	valid := found.Session != nil
	if valid && g.sessions.has(found.Session.Value) {
		return found
	}
	// Count an unknown cookie as a login attempt, because an attacker could test guessed tokens by signing cookies with them.
	var presented strings.Builder
	for _, c := range cookies {
		presented.WriteString(c.Name + "=" + c.Value + ";")
	}
	if g.attempt(r, "cookie", presented.String(), valid) != nil || !valid {
		return Visitor{}
	}
	g.sessions.add(found.Session.Value)
	return found
}

func (t token) sign(purpose, text string) string {
	mac := hmac.New(sha256.New, []byte(t.secret))
	mac.Write([]byte("console " + purpose + "\x00" + text))
	return encoding.EncodeToString(mac.Sum(nil))
}

// cookie returns the name of the session cookie. Browsers share cookies between the ports of a host, so a fixed name
// would let two consoles overwrite each other's cookie.
func (t token) cookie() string { return cookiePrefix + t.sign("cookie", "")[:6] }

// open verifies and decodes a session cookie's value. It returns the zero Visitor if the value is not signed with t or has
// expired.
func (t token) open(value string) Visitor {
	signature, text, _ := strings.Cut(value, ".")
	fields := strings.Split(text, ".")
	if len(fields) != 3 || !hmac.Equal([]byte(signature), []byte(t.sign("session", text))) {
		return Visitor{}
	}
	expires, _ := strconv.ParseInt(fields[0], 10, 64) // The signature is valid, so both fields are well-formed.
	name, _ := encoding.DecodeString(fields[1])
	if time.Now().Unix() >= expires {
		return Visitor{}
	}
	return Visitor{httpapi.Identity{Role: t.role}, &Session{Name: string(name), CSRF: t.sign("csrf", text), Cookie: t.cookie(), Value: value}}
}

// knownSessions holds the hashes of session cookies that were accepted before. These cookies are exempt from the limit on failed
// logins, so an attacker who forges cookies cannot log out other users at the same address.
type knownSessions struct {
	mu     sync.Mutex // guards hashes
	hashes [][sha256.Size]byte
}

func (k *knownSessions) has(value string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Contains(k.hashes, sha256.Sum256([]byte(value)))
}

func (k *knownSessions) add(value string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hashes = append(k.hashes[max(0, len(k.hashes)+1-maxSessions):], sha256.Sum256([]byte(value)))
}
