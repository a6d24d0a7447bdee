package httpapi

import (
	"net"
	"net/http"
	"slices"
	"strings"
)

// Loopback reports whether a request arrived on a loopback address.
func Loopback(r *http.Request) bool {
	at, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return at != nil && at.IP.IsLoopback()
}

// Local reports whether a request comes from this machine: on loopback, and with no sign of a proxy.
func Local(r *http.Request) bool {
	proxied := slices.ContainsFunc([]string{"Forwarded", "X-Forwarded-For", "X-Real-IP", "Via"}, func(name string) bool { return r.Header.Get(name) != "" })
	return Loopback(r) && IsLocalName(r.Host) && !proxied
}

// IsLocalName reports whether a Host header is localhost or an IP address. A loopback request with
// any other name may be a DNS rebinding attack.
func IsLocalName(host string) bool {
	name := HostName(host)
	return strings.EqualFold(name, "localhost") || net.ParseIP(strings.Trim(name, "[]")) != nil
}

// HostName returns a Host header without its port.
func HostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return host
}
