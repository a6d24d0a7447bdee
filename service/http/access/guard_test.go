package access

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/service/http/httpapi"
)

const (
	proxy    = "10.1.0.7:4000"
	stranger = "192.0.2.1:4000"

	user      = "X-Forwarded-User"
	groups    = "X-Forwarded-Groups"
	forwarded = "X-Forwarded-For"
	bearer    = "Authorization"
)

func options() Options {
	p := config.Default().Access
	p.Proxies = []string{"10.1.0.0/24", "::ffff:10.2.0.0/120", "fe80::1", "127.0.0.1"}
	p.Operators = config.People{Users: []string{"ann"}, Groups: []string{"on call"}}
	p.Viewers = config.People{Users: []string{"ann", "vic"}, Groups: []string{"dev"}}
	return Options{Token: func() string { return "write" }, ReadToken: func() string { return "read" }, Proxy: p}
}

// request returns a GET request from peer. The headers are pairs of name and value.
func request(peer string, headers ...string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "http://console.example/", nil)
	r.RemoteAddr = peer
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	return r
}

func TestRequestGetsRoleOfItsBearerTokenOrProxyUser(t *testing.T) {
	operator := func(name string) httpapi.Identity { return httpapi.Identity{Role: httpapi.Operator, User: name} }
	viewer := func(name string) httpapi.Identity { return httpapi.Identity{Role: httpapi.Viewer, User: name} }
	for name, test := range map[string]struct {
		request *http.Request
		want    httpapi.Identity
		refusal string
	}{
		"nothing":                {request: request(proxy)},
		"token":                  {request: request(stranger, bearer, "bearer write"), want: operator("")},
		"token with spaces":      {request: request(stranger, bearer, "Bearer  write "), want: operator("")},
		"read token":             {request: request(stranger, bearer, "Bearer read"), want: viewer("")},
		"wrong token":            {request: request(stranger, bearer, "Bearer writ")},
		"user with both roles":   {request: request(proxy, user, "ann"), want: operator("ann")},
		"viewer":                 {request: request(proxy, user, "vic"), want: viewer("vic")},
		"list of groups":         {request: request(proxy, user, "zoë", groups, "dev, on call,"), want: operator("zoë")},
		"repeated groups":        {request: request(proxy, user, "bo", groups, "\xff", groups, "dev"), want: viewer("bo")},
		"many groups":            {request: request(proxy, user, "bo", groups, strings.Repeat("x,", 30000)+"dev"), want: viewer("bo")},
		"user wins over a token": {request: request(proxy, user, "vic", bearer, "Bearer write"), want: viewer("vic")},
		"empty user":             {request: request(proxy, user, "", groups, "on call")},
		"token through a proxy":  {request: request(proxy, user, "", bearer, "Bearer write"), want: operator("")},
		"mapped peer":            {request: request("[::ffff:10.1.0.7]:1", user, "ann"), want: operator("ann")},
		"mapped network":         {request: request("10.2.0.9:1", user, "ann"), want: operator("ann")},
		"peer with a zone":       {request: request("[fe80::1%eth0]:1", user, "ann"), want: operator("ann")},
		"another peer":           {request: request(stranger, user, "ann", groups, "on call", forwarded, "10.1.0.7")},
		"another peer's token":   {request: request(stranger, user, "ann", bearer, "Bearer read"), want: viewer("")},
		"no role":                {request: request(proxy, user, "Ann", groups, "devs,on"), refusal: `the user "Ann" with the groups "devs,on" has no role`},
		"repeated user":          {request: request(proxy, user, "", user, "ann"), refusal: "X-Forwarded-User is repeated"},
		"huge user":              {request: request(proxy, user, strings.Repeat("x", 60000), groups, "dev"), refusal: "has 60000 bytes"},
		"not UTF-8":              {request: request(proxy, user, "zo\xeb", groups, "dev"), refusal: `is "zo\xeb", must be printable UTF-8`},
		"invisible character":    {request: request(proxy, user, "ann\u202e", groups, "dev"), refusal: "must be printable"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := New(options()).Identify(test.request)
			require.Equal(t, test.want, got)
			if test.refusal == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, httpapi.ErrNoRole)
			require.ErrorContains(t, err, test.refusal)
		})
	}
}

func TestProxyUserIsIgnoredIfNoRolesAreConfigured(t *testing.T) {
	o := options()
	o.Proxy.Operators, o.Proxy.Viewers = config.People{}, config.People{}
	got, err := New(o).Identify(request(proxy, user, "ann", bearer, "Bearer read"))
	require.NoError(t, err)
	require.Equal(t, httpapi.Identity{Role: httpapi.Viewer}, got)

	o.Proxy.Viewers.Users = []string{"*"}
	got, err = New(o).Identify(request(proxy, user, "ann"))
	require.NoError(t, err)
	require.Equal(t, httpapi.Identity{Role: httpapi.Viewer, User: "ann"}, got)
}

func TestCrossSiteRequestWithProxyLoginIsRefused(t *testing.T) {
	post := func(headers ...string) error {
		r := request(proxy, append(headers, user, "ann")...)
		r.Method = http.MethodPost
		_, err := New(options()).Identify(r)
		return err
	}
	require.NoError(t, post())
	require.NoError(t, post("Origin", "http://console.example"))
	require.NoError(t, post("Sec-Fetch-Site", "same-origin", "Origin", "https://public.example"))
	require.ErrorIs(t, post("Sec-Fetch-Site", "same-site"), httpapi.ErrOrigin)
	require.ErrorIs(t, post("Origin", "http://other.example"), httpapi.ErrOrigin)
	require.ErrorIs(t, post("Origin", "null"), httpapi.ErrOrigin)

	o := options()
	rebound := request("127.0.0.1:1", user, "ann").WithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv6loopback}))
	_, err := New(o).Identify(rebound)
	require.ErrorIs(t, err, httpapi.ErrHost)
	o.Hosts = []string{"console.example"}
	_, err = New(o).Identify(rebound)
	require.NoError(t, err)
}

func TestEqualViewerAndOperatorTokensGrantReadOnly(t *testing.T) {
	o := options()
	core, logs := observer.New(zap.ErrorLevel)
	o.Log = zap.New(core)
	read := "read"
	o.ReadToken = func() string { return read }
	g := New(o)
	session := logIn(t, g, "write")
	read = "write"
	for _, r := range []*http.Request{request(stranger, bearer, "Bearer write"), request(stranger, "Cookie", session)} {
		got, err := g.Visitor(r)
		require.NoError(t, err)
		require.Equal(t, httpapi.Viewer, got.Role)
	}
	require.Equal(t, 1, logs.Len())
}

func TestForwardedClientAddressIsTakenOnlyFromTrustedProxies(t *testing.T) {
	for want, r := range map[string]*http.Request{
		"192.0.2.1":   request(stranger, forwarded, "198.51.100.1"),
		"10.1.0.7":    request(proxy, forwarded, "198.51.100.1, unknown"),
		"192.0.2.2":   request(proxy, forwarded, "198.51.100.1, 192.0.2.2"),
		"192.0.2.3":   request(proxy, forwarded, "198.51.100.1", forwarded, "::ffff:192.0.2.3,10.2.0.1"),
		"2001:db8::1": request(proxy, forwarded, "[2001:db8::1]:443"),
		"10.2.0.1":    request(proxy, forwarded, "10.2.0.1"),
	} {
		require.Equal(t, want, New(options()).client(r).String())
	}
}

// logIn returns a session's cookie.
func logIn(t *testing.T, g *Guard, token string) string {
	t.Helper()
	v, err := g.LogIn(request(stranger), token, "ann")
	require.NoError(t, err)
	return v.Session.Cookie + "=" + v.Session.Value
}

func roleAt(g *Guard, r *http.Request) httpapi.Role {
	v, _ := g.Visitor(r)
	return v.Role
}

func TestFailedLoginsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		core, logs := observer.New(zap.WarnLevel)
		o.Log = zap.New(core)
		g := New(o)
		fromAnotherMember := logIn(t, New(options()), "write")
		for i := range maxWrong / 2 {
			_, err := g.LogIn(request(stranger), "form"+strconv.Itoa(i), "")
			require.ErrorIs(t, err, httpapi.ErrToken)
			require.Equal(t, httpapi.Viewer, roleAt(g, request(stranger, bearer, "Bearer read")), "this must not reset the count")
			_, err = g.Identify(request(proxy, forwarded, "192.0.2.1", bearer, "Bearer "+strconv.Itoa(i)))
			require.NoError(t, err)
		}
		<-time.After(20 * time.Second)

		got, err := g.Identify(request(stranger, bearer, "Bearer write", forwarded, "192.0.2.9"))
		require.Zero(t, got)
		header := http.Header{}
		SetRetryAfter(header, err)
		require.Equal(t, "40", header.Get("Retry-After"))
		_, err = g.LogIn(request(stranger), "write", "")
		require.ErrorIs(t, err, httpapi.ErrAttempts)
		require.Equal(t, 1, logs.Len())
		for reason, want := range map[string]float64{reasonToken: maxWrong, reasonLimited: 2} {
			var m dto.Metric
			require.NoError(t, g.refusals.WithLabelValues(reason).Write(&m))
			require.InDelta(t, want, m.GetCounter().GetValue(), 0, reason)
		}

		require.Equal(t, httpapi.Operator, roleAt(g, request(stranger, "Cookie", fromAnotherMember)))
		require.Equal(t, httpapi.Operator, roleAt(g, request(proxy, forwarded, "192.0.2.1", user, "ann")))
		require.Equal(t, httpapi.Operator, roleAt(g, request(proxy, forwarded, "192.0.2.2", bearer, "Bearer write")))
		<-time.After(40 * time.Second)
		require.Equal(t, httpapi.Operator, roleAt(g, request(stranger, bearer, "Bearer write")))
	})
}

func TestParallelLoginsFromOneNetworkShareRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(options())
		var answered atomic.Int64
		var guessers sync.WaitGroup
		for i := range 100 {
			guessers.Go(func() {
				if _, err := g.Identify(request(fmt.Sprintf("[2001:db8::%x]:1", i), bearer, "Bearer "+strconv.Itoa(i))); err == nil {
					answered.Add(1)
				}
			})
		}
		guessers.Wait()
		require.EqualValues(t, maxWrong, answered.Load())
	})
}

func TestRepeatingOneWrongTokenDoesNotLockClientOut(t *testing.T) {
	g := New(options())
	for range 3 * maxWrong {
		require.Equal(t, httpapi.NoRole, roleAt(g, request(stranger, bearer, "Bearer old", "Cookie", cookiePrefix+"old=x")))
	}
	require.Equal(t, httpapi.Operator, roleAt(g, request(stranger, bearer, "Bearer write")))
	require.Equal(t, httpapi.Viewer, roleAt(g, request(stranger, "Cookie", logIn(t, New(options()), "read"))))
}

func TestForgedCookiesAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(options())
		signedWith := func(guess string) string { return logIn(t, New(Options{}).WithToken(guess), guess) }
		inUse := signedWith("write")
		require.Equal(t, httpapi.Operator, roleAt(g, request(stranger, "Cookie", inUse)))
		for i := range maxWrong {
			require.Equal(t, httpapi.NoRole, roleAt(g, request(stranger, "Cookie", signedWith(strconv.Itoa(i)))))
		}
		require.Equal(t, httpapi.NoRole, roleAt(g, request(stranger, "Cookie", signedWith("write"))))
		require.Equal(t, httpapi.Operator, roleAt(g, request(stranger, "Cookie", inUse)))
		require.Equal(t, httpapi.Operator, roleAt(g, request(stranger, "Cookie", logIn(t, g, "write"))))
	})
}

func TestFailedLoginAndSessionTablesAreBounded(t *testing.T) {
	g, now := New(options()), time.Now()
	last := client{}
	for i := range maxClients + 20 {
		last.network = netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 32)
		require.Zero(t, g.attempts.add(last, "wrong", false, now.Add(time.Duration(i))))
		g.sessions.add(strconv.Itoa(i))
	}
	require.Len(t, g.attempts.clients, maxClients)
	require.Contains(t, g.attempts.clients, last)
	require.Len(t, g.sessions.hashes, maxSessions)
}

func FuzzProxyHeaders(f *testing.F) {
	f.Add("ann", "dev,on call", "192.0.2.1, 10.1.0.1")
	f.Add("\xff", ",,", "[::1]:x,")
	f.Fuzz(func(t *testing.T, name, list, addresses string) {
		g := New(options())
		headers := []string{user, name, groups, list, forwarded, addresses}
		require.Equal(t, httpapi.NoRole, roleAt(g, request(stranger, headers...)))
		require.Equal(t, "192.0.2.1", g.client(request(stranger, headers...)).String())
		require.True(t, g.client(request(proxy, headers...)).IsValid())
		got, err := g.Identify(request(proxy, headers...))
		if err != nil {
			require.Zero(t, got)
			require.True(t, httpapi.IsText(err.Error()))
		}
		require.True(t, len(got.User) <= maxUser && utf8.ValidString(got.User))
		if got.Role == httpapi.Operator {
			require.True(t, name == "ann" || strings.Contains(list, "on call"))
		}
	})
}
