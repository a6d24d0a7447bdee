package config

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// Everybody is the entry in a list of users that matches every user whom the proxy has authenticated.
const Everybody = "*"

// Access gives roles to the users of an authenticating proxy.
type Access struct {
	// Proxies lists the IP addresses or CIDR networks of trusted proxies, which are compared with the TCP peer's address.
	// Anything at such an address can act as any user. The limit on login attempts takes the client's address from a
	// trusted proxy's X-Forwarded-For header. If no user or group has a role, proxies are trusted only for that header.
	// Default: none.
	Proxies []string `mapstructure:"proxies"`
	// UserHeader is the header in which the proxy sends the user's name. The proxy must remove it from
	// the requests of clients.
	// Default: X-Forwarded-User.
	UserHeader string `mapstructure:"user_header"`
	// GroupsHeader is the header in which the proxy sends the user's groups, separated by commas. The
	// proxy must remove it from the requests of clients.
	// Default: X-Forwarded-Groups.
	GroupsHeader string `mapstructure:"groups_header"`
	// Operators may read and change everything.
	Operators People `mapstructure:"operators"`
	// Viewers may read everything, payloads included, and change nothing.
	Viewers People `mapstructure:"viewers"`
}

// People lists the users and groups that have a role.
type People struct {
	// Users lists names exactly as the proxy sends them. "*" is every user.
	// Default: none.
	Users []string `mapstructure:"users"`
	// Groups lists groups exactly as the proxy sends them.
	// Default: none.
	Groups []string `mapstructure:"groups"`
}

// HasRoles reports whether any user or group has a role.
func (a *Access) HasRoles() bool {
	return len(a.Operators.Users)+len(a.Operators.Groups)+len(a.Viewers.Users)+len(a.Viewers.Groups) > 0
}

// Networks returns the valid entries of Proxies, with IPv4-mapped addresses as IPv4.
func (a *Access) Networks() []netip.Prefix {
	var networks []netip.Prefix
	for _, s := range a.Proxies {
		if n, err := parseNetwork(s); err == nil {
			networks = append(networks, n)
		}
	}
	return networks
}

// widestNetwork is the shortest CIDR prefix length allowed in access.proxies. It admits 10.0.0.0/8 and fd00::/8.
const widestNetwork = 8

func parseNetwork(s string) (netip.Prefix, error) {
	n, err := netip.ParsePrefix(s)
	if a, e := netip.ParseAddr(s); e == nil && a.Zone() == "" {
		n = netip.PrefixFrom(a, a.BitLen())
		err = nil
	}
	if err != nil {
		return n, errors.New("want an IP address or a network, such as 127.0.0.1 or 10.42.0.0/24, without a host name or port")
	}
	if mappedBits := 96; n.Addr().Is4In6() && n.Bits() >= mappedBits {
		n = netip.PrefixFrom(n.Addr().Unmap(), n.Bits()-mappedBits)
	}
	switch {
	case n.Bits() < widestNetwork || n.Masked().Addr().IsUnspecified():
		return n, errors.New("want only the proxy's addresses, in a network of /8 or smaller, because anybody there can act as any user")
	case n != n.Masked():
		return n, fmt.Errorf("want %v for one address, or %v for the whole network", n.Addr(), n.Masked())
	}
	return n, nil
}

var headerName = regexp.MustCompile(`^[\w-]+$`)

func (c *Config) checkAccess(p *problems) {
	a := &c.Access
	for _, s := range a.Proxies {
		if _, err := parseNetwork(s); err != nil {
			p.add("access.proxies", s, err.Error())
		}
	}
	if !a.HasRoles() {
		return
	}
	if len(a.Proxies) == 0 {
		p.add("access.proxies", "", "want the addresses of the proxy, since access.operators or access.viewers is set")
	}
	for _, h := range []setting{{"access.user_header", a.UserHeader}, {"access.groups_header", a.GroupsHeader}} {
		if !headerName.MatchString(h.value) || slices.Contains([]string{"authorization", "cookie", "host"}, strings.ToLower(h.value)) {
			p.add(h.name, h.value, "want the name of a header that the proxy sets, such as X-Forwarded-User or X-Forwarded-Groups")
		}
	}
	if strings.EqualFold(a.UserHeader, a.GroupsHeader) {
		p.add("access.groups_header", a.GroupsHeader, "want another header than access.user_header")
	}
	p.checkPeople("access.operators", &a.Operators)
	p.checkPeople("access.viewers", &a.Viewers)
}

// checkPeople rejects user and group names that could never match, or that look like patterns.
func (p *problems) checkPeople(section string, people *People) {
	unusable := func(s string) bool {
		return s == "" || s != strings.TrimSpace(s) || strings.ContainsFunc(s, unprintable) || strings.Contains(s, "*")
	}
	for _, user := range people.Users {
		if user != Everybody && unusable(user) {
			p.add(section+".users", user, `want a name exactly as the proxy sends it, or "*" alone for every user`)
		}
	}
	for _, group := range people.Groups {
		if unusable(group) || strings.Contains(group, ",") {
			p.add(section+".groups", group, `want one group exactly as the proxy sends it, without a comma or "*"`)
		}
	}
}
