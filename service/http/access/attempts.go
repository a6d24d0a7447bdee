package access

import (
	"errors"
	"fmt"
	"hash/maphash"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/service/http/httpapi"
)

const (
	// A client that sends maxWrong different wrong tokens or cookies is refused until attemptWindow has passed since the first.
	maxWrong      = 10
	attemptWindow = time.Minute
	// maxClients limits the table of clients with failed logins to about 1 MiB. If the table is full, its oldest entry is
	// dropped, so a full table never locks out a new client.
	maxClients = 4096
	// ipv6Network is the prefix length by which IPv6 clients are counted. One client usually controls a whole /64.
	ipv6Network = 64
)

// limitError is the error for a client with too many failed logins. It matches httpapi.ErrAttempts.
type limitError struct{ seconds int }

func (e limitError) Error() string {
	return fmt.Sprintf("%v: try again in %d s", httpapi.ErrAttempts, e.seconds)
}
func (limitError) Unwrap() error { return httpapi.ErrAttempts }

// SetRetryAfter adds the header Retry-After if err refuses a client for too many attempts.
func SetRetryAfter(h http.Header, err error) {
	if e, ok := errors.AsType[limitError](err); ok {
		h.Set("Retry-After", strconv.Itoa(e.seconds))
	}
}

// attempt counts a login attempt by r's client; kind is "token" or "cookie". It returns an error if the client has failed too
// often, even if this secret is right. Otherwise a blocked client could keep guessing until one request succeeded.
func (g *Guard) attempt(r *http.Request, kind, secret string, right bool) error {
	address := g.client(r)
	network, _ := address.Prefix(min(address.BitLen(), ipv6Network)) // This cannot fail: the prefix is no longer than the address.
	wait := g.attempts.add(client{network, kind}, secret, right, time.Now())
	if wait <= 0 {
		return nil
	}
	g.refusals.WithLabelValues(reasonLimited).Inc()
	return limitError{int((wait + time.Second - 1) / time.Second)}
}

// client is the key under which failed logins are counted. Tokens and cookies are counted separately, so that wrong tokens from
// an address do not block its logged-in console sessions.
type client struct {
	network netip.Prefix
	kind    string
}

type failures struct {
	until time.Time // when the count expires
	wrong []uint64  // the hashes of the wrong secrets tried so far
}

// attempts limits how many wrong secrets each client may try.
type attempts struct {
	log *zap.Logger

	mu      sync.Mutex // guards clients
	clients map[client]failures
}

var seed = maphash.MakeSeed()

// add records a login attempt. It returns how long the client must wait if it is blocked, or else 0. A repeated wrong secret
// counts once, so that a script with an outdated token does not block its address. A right secret does not reset the count, or a
// viewer could guess the operator's token without limit by sending the viewer token in between.
func (a *attempts) add(c client, secret string, right bool, now time.Time) time.Duration {
	hash := maphash.String(seed, secret)
	a.mu.Lock()
	defer a.mu.Unlock()
	f, known := a.clients[c]
	if !now.Before(f.until) {
		f = failures{until: now.Add(attemptWindow)}
	}
	if len(f.wrong) == maxWrong {
		return f.until.Sub(now)
	}
	if right || slices.Contains(f.wrong, hash) {
		return 0
	}
	if !known {
		a.makeRoom()
	}
	f.wrong = append(f.wrong, hash)
	a.clients[c] = f
	if len(f.wrong) == maxWrong {
		a.log.Warn("too many failed logins: refusing the client for a while",
			zap.Stringer("client", c.network), zap.String("credential", c.kind), zap.Time("until", f.until))
	}
	return 0
}

func (a *attempts) makeRoom() {
	if a.clients == nil {
		a.clients = map[client]failures{}
	}
	if len(a.clients) < maxClients {
		return
	}
	var oldest client
	var until time.Time
	for c, f := range a.clients {
		if until.IsZero() || f.until.Before(until) {
			oldest = c
			until = f.until
		}
	}
	delete(a.clients, oldest)
}
