package app

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"delay-scheduler/config"
)

// devConsoleToken returns the login token for the console of "scheduler dev", or "" if none is needed. It stores the
// token at path, if given, so that browsers stay logged in after a restart.
// The routes of the test clock take the same token.
func devConsoleToken(c *config.Config, path string, testClock bool) (string, error) {
	needed := c.Console.Enabled || testClock
	if !needed || c.HTTP.Guarded() || c.Access.HasRoles() {
		return "", nil
	}
	if path == "" {
		return rand.Text(), nil
	}
	stored, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("read the console's token: %w: delete the file to get a new token", err)
	}
	if token := strings.TrimSpace(string(stored)); token != "" {
		return token, nil
	}
	token := rand.Text()
	if err := os.WriteFile(path, []byte(token+"\n"), 0o600); err != nil {
		return "", fmt.Errorf("store the console's token: %w", err)
	}
	return token, nil
}

// URL returns the address of the HTTP server for clients on this machine, such as http://127.0.0.1:8080.
func (d *Dev) URL() string {
	u := d.url()
	return u.String()
}

func (d *Dev) url() url.URL {
	u := url.URL{Scheme: "http", Host: d.HTTP()}
	if d.app.config.HTTP.TLS.Enabled() {
		u.Scheme = "https"
	}
	// Browsers refuse a wildcard address such as 0.0.0.0.
	if host, port, err := net.SplitHostPort(u.Host); err == nil && net.ParseIP(host).IsUnspecified() {
		u.Host = net.JoinHostPort("127.0.0.1", port)
	}
	return u
}

// Console returns the web console's URL and a login link. Both are empty if the console is disabled. The link is
// empty if a token is configured, because the link would reveal the token.
func (d *Dev) Console() (address, login string) {
	c := d.app.config
	if !c.Console.Enabled {
		return "", ""
	}
	u := d.url()
	u.Path = c.Console.Prefix + "/ui/"
	if token := d.app.consoleToken; token != "" {
		login = u.String() + "login#token=" + strings.ReplaceAll(url.QueryEscape(token), "+", "%20")
	}
	return u.String(), login
}
