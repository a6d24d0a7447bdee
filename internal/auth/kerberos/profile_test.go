package kerberos

import (
	"encoding/binary"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

// domainRealms has sections [domain_realm], and the realm that each gives the host a.dev.example.test.
var domainRealms = map[string]string{
	"example.test = A":  "A",
	".example.test = A": "A",
	"test = A":          "A",
	"a.dev.example.test = A\n.dev.example.test = B":      "A",
	"dev.example.test = B\n.dev.example.test = A":        "A",
	".example.test = B\ndev.example.test = A":            "A",
	"example.test = A\nexample.test = B":                 "A",
	"test = B\n[domain_realm]\nexample.test = A":         "A",
	"example.test = \"A\"":                               "A",
	"example.test* = A":                                  "A",
	"\texample.test=A \r":                                "A",
	"; example.test = B\n# example.test = B\ntest = A":   "A",
	"x =\n{\nexample.test = B\n}\ntest = A":              "A",
	"ample.test = A":                                     "",
	".a.dev.example.test = A":                            "",
	"b.a.dev.example.test = A\n[other]\ntest = A\n":      "",
	"[capaths]\nA = {\ntest = B\n}\n[domain_realm]\nx=B": "",
}

const (
	mappedHost = "a.dev.example.test"
	// offline keeps MIT Kerberos from asking DNS.
	offline = "[libdefaults]\ndns_lookup_kdc = false\ndns_lookup_realm = false\ndns_uri_lookup = false\ndns_canonicalize_hostname = false\nrdns = false\n"
)

func TestDomainRealmAppliesToSubdomains(t *testing.T) {
	for section, want := range domainRealms {
		config, err := parseProfile("[domain_realm]\n" + section)
		require.NoError(t, err, section)
		require.Equal(t, want, realmOf(config, mappedHost), section)
	}
}

// kvno names the principal that it wants when it fails for lack of a ticket, which is before it would contact a KDC.
func TestMITMapsHostsToTheSameRealms(t *testing.T) {
	testkafka.NeedKDC(t)
	cache := []byte{5, 4, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1} // version 4, no header, and a principal of one component
	for _, text := range []string{"OWN", "me"} {
		cache = append(binary.BigEndian.AppendUint32(cache, uint32(len(text))), text...)
	}
	principal := regexp.MustCompile(`for kafka/` + mappedHost + `@(\S*)`)
	for section, want := range domainRealms {
		kvno := exec.CommandContext(t.Context(), "kvno", "--cached-only", "-S", "kafka", mappedHost)
		kvno.Env = []string{"KRB5_CONFIG=" + write(t, offline+"[domain_realm]\n"+section+"\n"), "KRB5CCNAME=FILE:" + write(t, string(cache))}
		out, err := kvno.CombinedOutput()
		found := principal.FindSubmatch(out)
		require.NotNil(t, found, "%s: %v: %s", section, err, out)
		require.Equal(t, want, string(found[1]), section)
	}
}

func TestKrb5ConfIsReadAsMITReadsIt(t *testing.T) {
	const text = `[libdefaults]
 default_realm = "A"
 default_realm = B
 dns_lookup_kdc = on
 clockskew = 120
[realms]
 A =
 {
  kdc = one.test # the nearest
 }
[realms]
 A = {
  kdc = [::1]:750
 }
`
	for _, variant := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")} {
		config, err := parseProfile(variant)
		require.NoError(t, err)
		require.Equal(t, "A", config.LibDefaults.DefaultRealm)
		require.True(t, config.LibDefaults.DNSLookupKDC)
		require.Equal(t, 2*time.Minute, config.LibDefaults.Clockskew)
		require.Equal(t, []string{"one.test", "[::1]:750"}, listedKDCs(config, "A"))
	}
	_, err := parseProfile(text + "}")
	require.ErrorContains(t, err, "check the braces up to line 15")
}
