package access

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/config"
	"delay-scheduler/service/http/httpapi"
)

// maxUser is the length limit of a user's name, in bytes. A name of this length fits wherever the author of a change is stored.
const maxUser = 128

var crossOrigin http.CrossOriginProtection

// AllowsHost checks a request's Host header. To stop DNS rebinding, a loopback request must use a local or configured name.
func (g *Guard) AllowsHost(r *http.Request) bool {
	name := httpapi.HostName(r.Host)
	return !httpapi.Loopback(r) || httpapi.IsLocalName(r.Host) ||
		slices.ContainsFunc(g.options.Hosts, func(host string) bool { return strings.EqualFold(host, name) })
}

// namesUser reports whether r comes directly from a trusted proxy that has put a user name in the header access.user_header.
func (g *Guard) namesUser(r *http.Request) bool {
	p := &g.options.Proxy
	return p.HasRoles() && g.trusts(parseAddress(r.RemoteAddr)) &&
		slices.ContainsFunc(r.Header.Values(p.UserHeader), func(name string) bool { return name != "" })
}

// proxyUser returns the identity and role of the user whose name a trusted proxy has put in the request.
func (g *Guard) proxyUser(r *http.Request) (httpapi.Identity, error) {
	// Check the Host header against DNS rebinding. A malicious page could otherwise connect over loopback, pass for a trusted
	// local proxy, and set the user header itself.
	if !g.AllowsHost(r) {
		return httpapi.Identity{}, httpapi.Mark(fmt.Errorf("the Host header %.100q is not allowed on loopback: add the name to console.hosts", r.Host), httpapi.ErrHost)
	}
	// Prevent CSRF: the proxy adds the user's name to every request from their browser, even to one that another site triggers.
	if crossOrigin.Check(r) != nil {
		return httpapi.Identity{}, httpapi.ErrOrigin
	}
	who, err := roleOf(&g.options.Proxy, r.Header)
	if err != nil {
		g.refusals.WithLabelValues(reasonUser).Inc()
	}
	return who, httpapi.Mark(err, httpapi.ErrNoRole)
}

func roleOf(p *config.Access, h http.Header) (httpapi.Identity, error) {
	names := h.Values(p.UserHeader)
	user := names[0]
	groups := h.Values(p.GroupsHeader)
	var err error
	switch {
	case len(names) > 1:
		err = errors.New("is repeated: make the proxy replace the header, not add to it")
	case len(user) > maxUser:
		err = fmt.Errorf("has %d bytes, must have at most %d: set access.user_header to a header with a shorter name", len(user), maxUser)
	case !utf8.ValidString(user) || strings.ContainsFunc(user, func(c rune) bool { return !unicode.IsGraphic(c) }):
		err = fmt.Errorf("is %+q, must be printable UTF-8: set access.user_header to another header", user)
	case includes(&p.Operators, user, groups):
		return httpapi.Identity{Role: httpapi.Operator, User: user}, nil
	case includes(&p.Viewers, user, groups):
		return httpapi.Identity{Role: httpapi.Viewer, User: user}, nil
	default:
		return httpapi.Identity{}, fmt.Errorf("the user %q with the groups %.300q has no role: add the user or a group to access.viewers or access.operators",
			user, strings.Join(groups, ","))
	}
	return httpapi.Identity{}, fmt.Errorf("the proxy's header %s %w", p.UserHeader, err)
}

// includes reports whether people has the user or one of their groups. Each element of groups is a comma-separated list.
func includes(people *config.People, user string, groups []string) bool {
	for _, list := range groups {
		for group := range strings.SplitSeq(list, ",") {
			if slices.Contains(people.Groups, strings.TrimSpace(group)) {
				return true
			}
		}
	}
	return slices.Contains(people.Users, user) || slices.Contains(people.Users, config.Everybody)
}

func (g *Guard) trusts(a netip.Addr) bool {
	return slices.ContainsFunc(g.proxies, func(p netip.Prefix) bool { return p.Contains(a) })
}

// client returns the client's IP address. If the TCP peer is a trusted proxy, it reads X-Forwarded-For from right to left, and
// stops at the first address that is not a trusted proxy. The entries further left may be forged.
func (g *Guard) client(r *http.Request) netip.Addr {
	address := parseAddress(r.RemoteAddr)
	rest := strings.Join(r.Header.Values("X-Forwarded-For"), ",")
	for g.trusts(address) {
		comma := strings.LastIndexByte(rest, ',')
		previous := parseAddress(strings.TrimSpace(rest[comma+1:]))
		if !previous.IsValid() {
			break
		}
		address = previous
		rest = rest[:max(comma, 0)]
	}
	return address
}

// parseAddress parses an IP address with or without a port. It returns the zero Addr for anything else.
func parseAddress(s string) netip.Addr {
	a, err := netip.ParseAddr(s)
	if err != nil {
		withPort, _ := netip.ParseAddrPort(s)
		a = withPort.Addr()
	}
	return a.Unmap().WithZone("")
}
