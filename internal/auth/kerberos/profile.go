package kerberos

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	krbconfig "github.com/jcmturner/gokrb5/v8/config"
)

// This file reads a krb5.conf as MIT Kerberos does. gokrb5's parser is not used: it rejects valid files, lets the last of
// repeated settings win instead of the first, and does not apply a domain to its subdomains.
// No error quotes the file, which could be a secret if the path is wrong.

// relation is one line "name = value" of a krb5.conf.
type relation struct {
	path  []string // the section, any subsections, and the name
	value string
}

func parseRelations(text string) (all []relation, err error) {
	var path []string // the open section and subsections
	name := ""        // of the previous line, whose opening brace may be on this one
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		if comment := strings.IndexAny(line, "#;"); comment >= 0 {
			line = line[:comment]
		}
		line = strings.TrimSpace(line)
		switch {
		case line == "":
		case line[0] == '[' && len(path) <= 1:
			section, _, _ := strings.Cut(line[1:], "]")
			path = []string{section}
		case path == nil:
		case line[0] == '[', line[0] == '}' && len(path) == 1:
			return nil, fmt.Errorf("it is not a valid krb5.conf: check the braces up to line %d", i+1)
		case line[0] == '}':
			path = path[:len(path)-1]
		case line == "{":
			path = append(path, name)
		default:
			var value string
			name, value = splitRelation(line)
			if value == "{" {
				path = append(path, name)
			} else if value != "" {
				all = append(all, relation{slices.Concat(path, []string{name}), strings.Trim(value, `"`)})
			}
		}
	}
	return all, nil
}

// splitRelation drops the asterisk after a name, which only makes MIT ignore further files.
func splitRelation(line string) (name, value string) {
	name, value, _ = strings.Cut(line, "=")
	return strings.TrimSuffix(strings.TrimSpace(name), "*"), strings.TrimSpace(value)
}

// parseProfile returns the settings of a krb5.conf that this package uses.
func parseProfile(text string) (*krbconfig.Config, error) {
	relations, err := parseRelations(text)
	if err != nil {
		return nil, err
	}
	config := krbconfig.New()
	defaults := map[string]string{}
	for _, r := range slices.Backward(relations) { // The first of repeated settings wins.
		section := r.path[0]
		name := r.path[len(r.path)-1]
		switch {
		case section == "libdefaults" && len(r.path) == 2:
			defaults[name] = r.value
		case section == "domain_realm" && len(r.path) == 2:
			config.DomainRealm[strings.ToLower(name)] = r.value
		case section == "realms" && len(r.path) == 3 && name == "kdc":
			config.Realms = append(config.Realms, krbconfig.Realm{Realm: r.path[1], KDC: []string{strings.TrimRight(r.value, " *")}})
		}
	}
	slices.Reverse(config.Realms)
	config.LibDefaults.DefaultRealm = defaults["default_realm"]
	config.LibDefaults.DNSLookupKDC = slices.Contains([]string{"y", "yes", "true", "t", "1", "on"}, strings.ToLower(defaults["dns_lookup_kdc"]))
	if skew := defaults["clockskew"]; skew != "" {
		parsed, err := krbconfig.NewFromString("[libdefaults]\nclockskew = " + skew) // gokrb5 does not export its parser of durations.
		if err != nil {
			return nil, errors.New("its clockskew is invalid: want seconds, such as 300")
		}
		config.LibDefaults.Clockskew = parsed.LibDefaults.Clockskew
	}
	return config, nil
}

// realmOf returns the realm that [domain_realm] gives a host, or "". For a.example.com it tries that name, .example.com,
// example.com, .com and com.
func realmOf(config *krbconfig.Config, host string) string {
	if net.ParseIP(host) != nil {
		return config.DomainRealm[host]
	}
	for name := host; ; {
		if realm, ok := config.DomainRealm[name]; ok {
			return realm
		}
		switch dot := strings.IndexByte(name, '.'); dot {
		case -1:
			return ""
		case 0:
			name = name[1:]
		default:
			name = name[dot:]
		}
	}
}
