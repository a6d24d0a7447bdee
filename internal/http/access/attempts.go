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

	"delay-scheduler/internal/http/httpapi"
)

const (
	// A client that sends maxWrong different wrong secrets is refused until attemptWindow after the first.
	maxWrong      = 10
	attemptWindow = time.Minute
	// maxClients bounds the memory, to about 1 MiB. Beyond it the oldest client is forgotten, so a full table refuses nobody.
	maxClients = 4096
	// ipv6Network is the size of the network that one IPv6 client usually has to itself.
	ipv6Network = 64
)

// limitError refuses a client that has used up its attempts. It matches httpapi.ErrAttempts.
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

// attempt records that r's client has presented a secret of some kind. It returns an error if the client is over the
// limit, even if the secret is right: otherwise the answer would still tell a right guess from a wrong one.
func (g *Guard) attempt(r *http.Request, kind, secret string, right bool) error {
	address := g.client(r)
	network, _ := address.Prefix(min(address.BitLen(), ipv6Network)) // The length is within the address's.
	wait := g.attempts.add(client{network, kind}, secret, right, time.Now())
	if wait <= 0 {
		return nil
	}
	g.refusals.WithLabelValues(reasonLimited).Inc()
	return limitError{int((wait + time.Second - 1) / time.Second)}
}

// client is the key of a limit. Tokens and cookies are limited separately, so wrong tokens end no session.
type client struct {
	network netip.Prefix
	kind    string
}

type failures struct {
	until time.Time // the end of the window
	wrong []uint64  // the hashes of the secrets
}

// attempts limits how many wrong secrets each client may try.
type attempts struct {
	log *zap.Logger

	mu      sync.Mutex // guards clients
	clients map[client]failures
}

var seed = maphash.MakeSeed()

// add records an attempt, or returns how long the client must wait. A repeated secret counts once, so a script or a
// Prometheus with an outdated token locks out nobody. A right secret resets nothing, or a viewer could go on guessing.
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
			oldest, until = c, f.until
		}
	}
	delete(a.clients, oldest)
}
