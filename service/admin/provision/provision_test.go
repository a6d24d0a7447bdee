package provision

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"delay-scheduler/service/cluster/preflight"
)

func groupACL(name, operation, pattern string, optional bool) ACL {
	return ACL{preflight.AccessRule{Resource: preflight.Resource{Type: "group", Name: name, Pattern: pattern}, Operation: operation}, optional}
}

func TestMergedCallsGrantExactlyTheListedACLs(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	for range 50 {
		var l List
		for range 40 {
			l.Grant(pick("a", "b", "c", "d"), "", []ACL{groupACL(pick("x", "y", "z"), pick("Read", "Describe"), pick("literal", "prefixed"), random.IntN(4) == 0)})
		}
		var want, got []string
		for _, p := range l.Principals {
			for _, acl := range p.ACLs {
				want = append(want, fmt.Sprint(p.Name, acl))
			}
		}
		for _, c := range aclCalls(&l) {
			for _, p := range c.principals {
				for _, r := range c.resources {
					got = append(got, fmt.Sprint(p, groupACL(r.Name, c.operation, c.pattern, c.optional)))
				}
			}
		}
		require.ElementsMatch(t, want, got)
	}
}

func TestOptionalACLNeverReplacesRequiredOne(t *testing.T) {
	acls := []ACL{groupACL("g", "Describe", "literal", false), groupACL("g", "Read", "literal", true)}
	var l List
	l.Grant("User:a", "operator", acls)
	require.Equal(t, acls, l.Principals[0].ACLs)
	required := []ACL{groupACL("g", "Read", "literal", false)}
	l.Grant("User:a", "application", required)
	require.Equal(t, []Principal{{"User:a", []string{"operator", "application"}, required}}, l.Principals)
}

// Terraform and Strimzi delete a topic whose resource is renamed.
func TestIdentifierIsStableAcrossReleases(t *testing.T) {
	require.Equal(t, "a-status-1262e794", identifier("-", "__a-status"))
	require.Equal(t, "topic_a_delay_2fca6413", identifier("_", "topic", "a-delay"))
}

func FuzzNamesStayTextInYAML(f *testing.F) {
	for _, name := range []string{"a\nkind: x", "a\u2028b: c", `"\: #é`, "___", strings.Repeat("A.", 124)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		require.True(t, isObjectName(identifier("-", name), maxObjectName))
		l := List{Notes: []string{name}}
		if CheckName(name) != nil {
			name = "valid"
		}
		l.Grant("User:a", "scheduler", []ACL{groupACL(name, "Read", "literal", false)})
		text, err := Strimzi(&l, StrimziOptions{Cluster: "c", Version: "v1"})
		require.NoError(t, err)
		var user struct {
			Spec map[string]struct {
				ACLs []struct{ Resource map[string]string }
			}
		}
		require.NoError(t, yaml.Unmarshal([]byte(text), &user))
		require.Len(t, user.Spec["authorization"].ACLs, 1)
		require.Equal(t, name, user.Spec["authorization"].ACLs[0].Resource["name"])
	})
}
