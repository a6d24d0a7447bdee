package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	krbconfig "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
)

// aes lists the supported encryption types of session keys. Types older than AES need another GSSAPI token format, and Java has
// disabled them.
var aes = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
}

// survive turns a panic into an error. gokrb5 panics on some malformed files and messages.
func survive(err *error, instead error) {
	if recover() != nil {
		*err = instead
	}
}

// errNoKeytab replaces gokrb5's errors about a keytab, because those quote the file's contents, including its keys.
var errNoKeytab = errors.New("it is not a keytab, or is incomplete: check it with klist -k")

// parseKeytab returns the principal's AES keys of the latest version.
func (c *Client) parseKeytab(contents ...[]byte) (_ *keytab.Keytab, err error) {
	defer survive(&err, errNoKeytab)
	all := keytab.New()
	own := keytab.New()
	if all.Unmarshal(contents[0]) != nil {
		return nil, errNoKeytab
	}
	sort.SliceStable(all.Entries, func(i, j int) bool { return all.Entries[i].KVNO > all.Entries[j].KVNO })
	var principals []string
	for _, e := range all.Entries {
		principal := e.Principal.String()
		if !slices.Contains(principals, principal) {
			principals = append(principals, principal)
		}
		if principal == c.Principal() && slices.Contains(aes, e.Key.KeyType) && (len(own.Entries) == 0 || e.KVNO == own.Entries[0].KVNO) {
			own.Entries = append(own.Entries, e)
		}
	}
	switch {
	case len(own.Entries) > 0:
		return own, nil
	case slices.Contains(principals, c.Principal()):
		return nil, fmt.Errorf("it has no AES key for %s: export the keytab again with aes256-cts-hmac-sha1-96", c.Principal())
	}
	return nil, fmt.Errorf("it has no key for %s, but for %q: check %s", c.Principal(), principals[:min(len(principals), 5)], KeyPrincipal)
}

// configOf returns the configuration for one realm with a list of KDCs.
func configOf(realm, kdcs string) (*krbconfig.Config, error) {
	r := krbconfig.Realm{Realm: realm}
	for kdc := range strings.SplitSeq(kdcs, ",") {
		address, ok := kdcAddress(strings.TrimSpace(kdc))
		if !ok {
			return nil, errors.New("want host or host:port, separated by commas, such as kdc-1.example.com,kdc-2.example.com:88")
		}
		r.KDC = append(r.KDC, address)
	}
	config := krbconfig.New()
	config.Realms = []krbconfig.Realm{r}
	return config, nil
}

// kdcAddress adds the default port to a KDC's address, and reports whether the address is valid.
func kdcAddress(kdc string) (string, bool) {
	host, port, err := net.SplitHostPort(kdc)
	if err != nil {
		host = strings.Trim(kdc, "[]")
		port = "88"
	}
	number, err := strconv.ParseUint(port, 10, 16)
	valid := err == nil && number > 0 && host != "" && (net.ParseIP(host) != nil || !strings.ContainsAny(host, " \t:/@"))
	return net.JoinHostPort(host, port), valid
}

func (c *Client) parseConfig(contents ...[]byte) (_ *krbconfig.Config, err error) {
	defer survive(&err, errors.New("it is not a valid krb5.conf"))
	config, err := parseProfile(string(contents[0]))
	if err != nil {
		return nil, err
	}
	switch realm := cmp.Or(c.realm, config.LibDefaults.DefaultRealm); {
	case realm == "":
		return nil, fmt.Errorf("it has no default_realm: add the realm to %s, as in %s@EXAMPLE.COM", KeyPrincipal, c.name)
	case len(listedKDCs(config, realm)) == 0 && !config.LibDefaults.DNSLookupKDC:
		return nil, noKDC(realm)
	}
	config.LibDefaults.Clockskew = max(config.LibDefaults.Clockskew, time.Second)
	return config, nil
}

func noKDC(realm string) error {
	return fmt.Errorf("no KDC is known for the realm %q: add a kdc line under [realms] in the krb5.conf itself (includes are not read), or dns_lookup_kdc = true", realm)
}

func listedKDCs(config *krbconfig.Config, realm string) (kdcs []string) {
	for _, r := range config.Realms {
		if r.Realm == realm {
			kdcs = append(kdcs, r.KDC...)
		}
	}
	return kdcs
}
